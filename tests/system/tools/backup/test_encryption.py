import os
import re

import pytest
from tests.system.e2e.commands import run
from tests.system.tools.backup.test_live import SAVE, etcd_path, execute, write_keys
from tests.tools.backup.test_encryption import PUBLIC, key
from tests.versions import SERIES

from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.programs import find

__all__ = ["key"]


@pytest.mark.etcd
@pytest.mark.slow
async def test_the_stock_programs_and_our_commands_open_a_real_backup(tmp_path, key):
    age, plain, identity = find("age").argv, tmp_path / "plain.db", f"--identity={key}"
    async with Lab.start(LabSpec(members=1, network="loopback", version=SERIES)) as lab:
        await write_keys(lab, 5, 100_000)
        target = f"--endpoints={lab.endpoints[0]}"
        saved = await run(*SAVE, tmp_path / "new", target, "--compress", "--encrypt-to", PUBLIC)
        path = saved.json["path"]
        for command in (
            (*age, "-d", identity, "-o", f"{plain}.zst", path),
            (*find("zstd").argv, "-d", f"{plain}.zst"),
            (*find("etcdutl").argv, "snapshot", "restore", plain, f"--data-dir={tmp_path}/data"),
            ("sh", "-c", '"$0" --long=30 <"$1" >"$1.long"', *find("zstd").argv, plain),
            (*find("zstd").argv, "-d", "--long=30", f"{plain}.long", "-o", f"{plain}.again"),
            (*age, "--armor", "-r", PUBLIC, "-o", f"{plain}.age", plain),
        ):
            (await execute(*command)).check_returncode()
        verified = await run(
            "backup", "verify", "--restore", identity, path, f"{plain}.age", PATH=etcd_path()
        )
        long = await run("backup", "verify", f"{plain}.long")
        upgrade = await run("upgrade", "--to=3.6", "--json", "--snapshot", path, identity, target)
        os.truncate(path, 100_000)
        checked = await run("check", "--json", "--backup", path, identity, target)

    assert verified.out.count("All keys and values match") == 2, verified.told
    assert (long.code, "zstd -d --long=30" in long.out) == (3, True), long.told
    assert upgrade.json
    assert not re.search('encrypted|another cluster|"backup"', upgrade.out + upgrade.err)
    assert "cut off or damaged" in checked.out
