"""Replays and exports stored observations, from a recording or from a data directory."""

import gzip
import sys
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from etcdscope.agent.monitoring.fleet import Publish
from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.cluster_evaluations import ClusterEvaluations
from etcdscope.agent.store.recording import Recording, open_recording
from etcdscope.cli import FAILED
from etcdscope.cli.configuration.file import Configuration
from etcdscope.cli.configuration.settings import limits_of
from etcdscope.cli.terminal.output import notice
from etcdscope.core.diagnose.step import State
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.paths import expand_path
from etcdscope.model.finding import Limits
from etcdscope.model.incident import Event, Incident
from etcdscope.model.protocols import Evaluation
from etcdscope.model.text.formatting import join_with_and, moment, size, zone_name
from etcdscope.tools.replay import recorded as replaying
from etcdscope.tools.replay.excerpt import Excerpt
from etcdscope.tools.replay.export import masked_recording
from etcdscope.tools.replay.stored import choose_period, replay_excerpt

_STANDARD_OUTPUT = Path("-")


@dataclass
class StoredReplay:
    """``configuration``: None keeps the recorded thresholds. The methods return the exit code."""

    configuration: Configuration | None
    export: Path | None
    print_events: Publish
    explain: Callable[[State], None]
    _causes: set[str] = field(default_factory=set)

    def __post_init__(self) -> None:
        if self.export == _STANDARD_OUTPUT:
            if sys.stdout.isatty():
                raise SettingsError("--export - writes a binary file; redirect the output.")
        elif self.export:
            self.export = expand_path(self.export)
            if self.export.exists():
                raise SettingsError(f"--export {self.export} exists; give the name of a new file.")

    async def of_recording(self, file: Path) -> int:
        _require_file(file)
        if self.export:
            recording = open_recording(file)
            masked = await masked_recording(_evaluations(recording), self._limits())
            lost = str(recording.loss)
            await self._publish_export(self.export, masked)
        else:
            lost = await replaying.replay(file, self._publish, self._limits())
        return _report_loss(file, lost)

    async def of_history(
        self, data_dir: Path, cluster: str | None, incident: str | None, span: tuple[float, float]
    ) -> int:
        async with Archive.open(data_dir) as archive:
            chosen = await choose_period(archive, cluster, incident, span)
            name, begin, end = chosen.cluster.name, chosen.begin, chosen.end
            period = f"from {moment(begin):%F %T} to {moment(end):%F %T} {zone_name(end)}"
            notice(f"replaying cluster {name} {period}.")
            stored = ClusterEvaluations(archive, chosen.cluster.keys)
            excerpt, limits = Excerpt(stored, begin, end), self._limits(name)
            if self.export:
                masked = await masked_recording(excerpt.evaluations(), limits)
                await self._publish_export(self.export, masked)
            else:
                await replay_excerpt(excerpt, self._publish, limits)
        if chosen.incident and self.export != _STANDARD_OUTPUT:
            self._compare_with(chosen.incident)
        return _report_loss(data_dir, str(excerpt.tally))

    def _limits(self, cluster: str = "") -> Mapping[str, Limits] | None:
        """Return the thresholds of the file, and tell the user which of them apply."""
        if self.configuration is None:
            return None
        names = [*self.configuration.tables]  # a recording does not know the name of its cluster
        limits = limits_of(self.configuration, cluster or (names[0] if len(names) == 1 else ""))
        notice(
            f"for this cluster, --config has thresholds of {join_with_and(limits) or 'no cause'}."
            " Those that it leaves out have their defaults, not the recorded values."
        )
        return limits

    def _publish(self, events: Sequence[Event], state: State) -> None:
        self._causes.update(event.incident.cause for event in events if event.incident)
        self.explain(state)
        self.print_events(events, state)

    async def _publish_export(self, path: Path, recording: bytes) -> None:
        """Write the file, and show what its reader will see."""
        if path == _STANDARD_OUTPUT:
            sys.stdout.buffer.write(recording)
            return
        with path.open("xb") as file:
            written = file.write(gzip.compress(recording) if path.suffix == ".gz" else recording)
        notice(f"wrote {path} ({size(written)}), with pseudonyms. This is its replay:")
        await replaying.replay(path, self._publish)

    def _compare_with(self, incident: Incident) -> None:
        if incident.cause in self._causes:
            return
        if self.configuration:
            notice(f"with these thresholds, {incident.cause} is not reported.")
        else:
            notice(
                f"the agent reported {incident.cause}, but this replay does not. The agent may have"
                " had another version, or needed earlier observations: try --from and --to."
            )


async def _evaluations(recording: Recording) -> AsyncGenerator[Evaluation]:
    for evaluation in recording:
        yield evaluation


def _require_file(file: Path) -> None:
    if file.is_dir():
        raise SettingsError(f"{file} is a directory; for an agent's history, use --data-dir.")
    if not file.is_file():
        raise SettingsError(f"{file} does not exist; give a file that `watch --record` wrote.")


def _report_loss(source: Path, lost: str) -> int:
    if lost:
        notice(f"{source} is damaged: {lost}. The readable part was evaluated.")
    return FAILED if lost else 0
