"""Prepares the inputs of each group of cases, and the agents that its requests go to."""

import asyncio
import hashlib
import json
import os
import shutil
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path
from typing import Final, Literal, NamedTuple
from urllib.parse import quote

from bench.width import inputs
from bench.width.cases import API
from bench.width.measuring import Agent, Subject, serving, time_program
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec
from etcdscope_lab.programs import find

SCALES: Final = (1, 10)
# The usual inputs.
HISTORY_SECONDS, LOG_BYTES, KEYS, CLUSTERS = 15, 5_000_000, 10_000, 3
FROZEN_SECONDS, RUNNING_SECONDS = 5.0, 15.0
LOAD: Final = LoadSpec(rate=5, workers=1, watches=5, leases=0)
ONLY_CLUSTER: Final = f"{API}/clusters/default"
# The history is recorded in the background. A fleet would take the CPU that its agents need.
When = Literal["background", "meanwhile", "afterwards"]


@dataclass
class Stage:
    """The subjects of one group, and what runs for them.

    ``agents``: are stopped once no further case needs them. ``seconds``: the length of each
    subject's recording. ``before_requests``: waits until the agents can answer them.
    """

    folder: Path
    codes: Mapping[str, Path]
    seed: int
    subjects: dict[tuple[str, int], Subject] = field(default_factory=dict)
    clusters: AsyncExitStack = field(default_factory=AsyncExitStack)
    agents: AsyncExitStack = field(default_factory=AsyncExitStack)
    seconds: dict[tuple[str, int], float] = field(default_factory=dict)
    before_requests: Callable[[], Awaitable[None]] | None = None

    def add(self, scale: int, **values: object) -> list[Subject]:
        """Add a subject with an empty folder for each checkout."""
        for number, (version, code) in enumerate(self.codes.items()):
            folder = self.folder / f"{scale}x-{number}"
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir(parents=True)
            texts = {name: str(value) for name, value in values.items()}
            self.subjects[version, scale] = Subject(code, folder, texts)
        return [self.subjects[version, scale] for version in self.codes]

    def file(self, name: str, text: str) -> Path:
        (self.folder / name).write_text(text)
        return self.folder / name

    async def lab(self, load: LoadSpec | None = None) -> Lab:
        spec = LabSpec(version="3.5", network="loopback", load=load)
        return await self.clusters.enter_async_context(Lab.start(spec))

    async def serve(self, subjects: list[Subject], *flags: str) -> list[Agent]:
        """Start their agents at the same time."""
        async with asyncio.TaskGroup() as group:
            starts = [
                group.create_task(self.agents.enter_async_context(serving(one, *flags)))
                for one in subjects
            ]
        return [start.result() for start in starts]

    async def close(self) -> None:
        await self.agents.aclose()
        await self.clusters.aclose()


async def start(stage: Stage) -> None:
    stage.add(SCALES[0])


async def files(stage: Stage) -> None:
    for scale in SCALES:
        log = stage.folder / f"{stage.seed}-{scale}x.log"
        await asyncio.to_thread(inputs.write_log, log, stage.seed, LOG_BYTES * scale)
        config = stage.file(f"{scale}x.toml", inputs.configuration(["127.0.0.1:1"], 20 * scale))
        rules = stage.file(f"{scale}x.yaml", inputs.alerting_rules(stage.seed, 50 * scale))
        stage.add(scale, log=log, config=config, rules=rules)


async def history(stage: Stage) -> None:
    """One follower freezes again and again. The agents of the usual input see only the end."""
    lab = await stage.lab(LOAD)
    flags = f"--endpoints={','.join(lab.endpoints)}", "--record=recording"
    began: dict[int, float] = {}

    async def begin(scale: int) -> None:
        text = "".join(islice(inputs.log_lines(stage.seed), 100 * scale))
        lines = stage.file(f"{scale}x.log", text)
        subjects = stage.add(scale, cluster="default", member="m1", recording="copy", lines=lines)
        await stage.serve(subjects, *flags)
        began[scale] = time.time()

    short, long = SCALES
    await begin(long)
    await asyncio.sleep(1.0)
    first_freeze = time.time()
    await lab.fault("flap", "follower", stop_s=FROZEN_SECONDS, run_s=RUNNING_SECONDS)
    await asyncio.sleep(began[long] + HISTORY_SECONDS * (long - short) - 1.0 - time.time())
    await begin(short)
    # The end of the first freeze that all agents see, even if the last ones were slow to start.
    to_next_freeze = (first_freeze - began[short]) % (FROZEN_SECONDS + RUNNING_SECONDS)
    frozen_at = began[short] + to_next_freeze + FROZEN_SECONDS - 1.0
    await asyncio.sleep(max(began[short] + HISTORY_SECONDS * short, frozen_at + 2.0) - time.time())
    await lab.heal()
    ended = time.time()
    for (version, scale), subject in stage.subjects.items():
        shutil.copyfile(subject.folder / "recording", subject.folder / "copy")
        stage.seconds[version, scale] = ended - began[scale]
    for subject in stage.subjects.values():
        assert subject.agent
        subject.values |= {"frozen_at": f"{frozen_at:.1f}", "chart": "wal-fsync-p99"}
        incidents = (await subject.agent.get(f"{API}/incidents?state=all"))["incidents"]
        frozen = (one for one in incidents if one["cause"] == "member-frozen")
        subject.values["incident"] = quote(next(frozen, incidents[0])["incident"], safe="")
        subject.variables["ETCDSCOPE_DATA_DIR"] = "data"


async def keys(stage: Stage) -> None:
    """A cluster for each size, with a snapshot, a copy of a member's data, and counted keys."""
    # `backup verify --restore` and `backup unpack` run these.
    programs = [await asyncio.to_thread(find, name, "3.5") for name in ("etcd", "etcdutl")]
    path = ":".join([*(str(Path(one.argv[-1]).parent) for one in programs), os.environ["PATH"]])
    agents: list[Agent] = []
    for scale in SCALES[::-1]:
        lab = await stage.lab()
        revision = await inputs.write_keys(lab, stage.seed, KEYS * scale)
        snapshot, stopped = stage.folder / f"{scale}x.db", stage.folder / f"{scale}x.etcd"
        shutil.rmtree(stopped, ignore_errors=True)
        await lab.stop_member("m3")
        await asyncio.to_thread(shutil.copytree, lab.member("m3").data_dir, stopped)
        await lab.start_member("m3")
        await lab.ready()
        subjects = stage.add(
            scale, cluster="default", snapshot=snapshot, stopped=stopped, revision=revision
        )
        for subject in subjects:
            subject.variables = {"ETCDCTL_ENDPOINTS": ",".join(lab.endpoints), "PATH": path}
        await time_program(subjects[0], "etcdctl snapshot save {snapshot}")
        sha256 = hashlib.sha256(snapshot.read_bytes()).hexdigest()
        for subject in subjects:
            subject.values["sha256"] = sha256
        agents += await stage.serve(subjects)

    async def until_counted() -> None:
        for agent in agents:
            await agent.get(f"{ONLY_CLUSTER}/registry")
        for subject in stage.subjects.values():
            subject.values["now"] = str(time.time())

    stage.before_requests = until_counted


async def fleet(stage: Stage) -> None:
    """One cluster under several names, and agents that have silences."""
    lab = await stage.lab(LOAD)
    cluster_id = f"{int((await lab.call('maintenance/status'))['header']['cluster_id']):x}"
    record = {"at": time.time(), "cluster_id": cluster_id, "verdict": "pass", "summary": "Fast."}
    result = stage.file("result.json", json.dumps(record))
    for scale in SCALES:
        config = stage.file(f"{scale}x.toml", inputs.configuration(lab.endpoints, CLUSTERS * scale))
        subjects = stage.add(
            scale, cluster="c0", config=config, result=result, silence="s0", asset="app.js"
        )
        for agent in await stage.serve(subjects, f"--config={config}"):
            for number in range(10 * scale):
                silence = {"id": f"s{number}", "matchers": [f"member=x{number}"], "seconds": 3600}
                async with agent.http.post(f"{API}/silences", json=silence | {"comment": "Work"}):
                    pass


class Group(NamedTuple):
    prepare: Callable[[Stage], Awaitable[None]]
    inputs: str
    when: When = "meanwhile"


GROUPS: Final = {
    "history": Group(history, f"{HISTORY_SECONDS}, {10 * HISTORY_SECONDS} s", "background"),
    "start": Group(start, ""),
    "files": Group(files, f"{LOG_BYTES // 10**6}, {LOG_BYTES // 10**5} MB"),
    "keys": Group(keys, f"{KEYS:,}, {10 * KEYS:,} keys"),
    "fleet": Group(fleet, f"{CLUSTERS}, {10 * CLUSTERS} clusters", "afterwards"),
}
