"""What `upgrade` prints, as text and as JSON."""

import msgspec
import pytest
from jsonschema import Draft202012Validator
from rich.cells import cell_len
from tests.output import states
from tests.output.screens import Shows
from tests.tools.upgrade.checks.facts import READY, running, started, stored

from etcdscope.model.records import replace
from etcdscope.model.values.start import V2Data
from etcdscope.tools.upgrade.checks.judge import evaluate_upgrade
from etcdscope.tools.upgrade.command import with_deployment
from etcdscope.tools.upgrade.results import UpgradeFacts
from etcdscope.tools.upgrade.text import objects, schema, text

CASES: dict[str, UpgradeFacts] = {
    "ready": READY,
    "traps": replace(
        with_deployment(READY, "kubeadm"),
        verdict=running("3.5.12"),
        options=started({"enable-v2": "true", "cert-file": "/etc/kubernetes/pki/etcd/server.crt"}),
        stored=stored(m2=True, removed=False),
        v2_data=(V2Data("/var/lib/etcd", requests={"QGET": 7}, member=states.IDS[0]),),
        blind_spots=(states.METRICS_HIDDEN,),
    ),
    "unknown": replace(READY, verdict=states.unknown()),
}


@pytest.mark.parametrize("width", [None, 80])
@pytest.mark.parametrize("case", CASES)
def test_the_text(case: str, width: int | None, shows: Shows) -> None:
    shows(
        f"upgrade-{case}" + (f"-{width}" if width else ""),
        text(evaluate_upgrade(CASES[case]), width=width),
    )


@pytest.mark.parametrize("case", CASES)
def test_only_commands_are_wider_than_the_terminal(case: str) -> None:
    report = evaluate_upgrade(CASES[case])
    steps = (*report.steps, *(step for check in report.checks for step in check.steps))
    wide = [line.plain.strip() for line in text(report, width=80) if cell_len(line.plain) > 80]

    assert set(wide) <= {step.run for step in steps}


@pytest.mark.parametrize("case", CASES)
def test_the_json_is_that_of_the_schema(case: str) -> None:
    reported = msgspec.to_builtins(objects(evaluate_upgrade(CASES[case])))

    Draft202012Validator(schema()).validate(msgspec.json.decode(msgspec.json.encode(reported)))
    assert reported["ready"] is (case == "ready")


def test_each_snapshot_of_an_upgrade_has_a_file_of_its_own() -> None:
    report = evaluate_upgrade(replace(READY, verdict=running("3.4.20"), release=(3, 7, 0)))
    steps = (*report.steps, *(step for check in report.checks for step in check.steps))
    saves = [step.run for step in steps if "backup save" in step.run]

    assert len(set(saves)) == len(saves) > 1
