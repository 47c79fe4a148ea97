"""bench, bench disk and bench publish."""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

import msgspec
from cyclopts import App, Parameter

from etcdscope.cli.commands.bench_flags import LoadFlags, checked_duration
from etcdscope.cli.commands.configured_agent import ConfiguredAgent
from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.flags.access import OUTPUT, Cluster, Json, Output
from etcdscope.cli.flags.agent_client import AgentFlags
from etcdscope.cli.process.running import run
from etcdscope.cli.terminal.confirmation import DryRun, Yes, confirmed
from etcdscope.cli.terminal.output import notice, write_json
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.paths import expand_path
from etcdscope.inputs.text import read_text
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count, duration, join_with_and, share, size
from etcdscope.model.text.printable import one_line
from etcdscope.model.values.bench import BenchRecord
from etcdscope.tools.bench.results import EXIT_CODES, BenchResult, unit_of

if TYPE_CHECKING:
    from etcdscope.tools.bench.options import OnProgress
    from etcdscope.tools.bench.safety import LoadPlan

_BAR: Final = 16

bench = App(
    name="bench",
    version_flags=(),
    help_epilogue="Exit code: 0 pass, 2 fail, 3 inconclusive or not started.",
)


@Parameter(name="*", group=OUTPUT)
@dataclass(frozen=True, kw_only=True)
class BenchOutputFlags:
    """Where the result goes, and what it is compared with."""

    json: Json = False
    html: Annotated[
        Path | None, Parameter(help="Also write an HTML report with charts to this file.")
    ] = None
    baseline: Annotated[
        Path | None, Parameter(help="Compare with the --json output of an earlier run.")
    ] = None

    def check(self, workload: str) -> BenchResult | None:
        """Report unusable files before the test rather than after it; return the baseline."""
        if self.html:
            page = expand_path(self.html)
            writable = os.access(page if page.exists() else page.parent, os.W_OK)
            if page.is_dir() or not writable or not page.parent.is_dir():
                raise SettingsError(f"--html {page} cannot be written.")
        earlier = _read_result(self.baseline) if self.baseline else None
        if earlier and earlier.workload != workload:
            raise SettingsError(
                f"--baseline {self.baseline} measured {earlier.workload}, not {workload}."
            )
        return earlier

    def show(self, result: BenchResult, earlier: BenchResult | None, output: Output) -> int:
        from etcdscope.tools.bench.verdict import compared

        result = compared(result, earlier) if earlier else result
        if self.json:
            write_json(result)
        else:
            from etcdscope.tools.bench.text import result_text

            output.write(lambda width: result_text(result, width))
        if self.html and result.latency.count:
            from etcdscope.tools.bench.page import result_page

            expand_path(self.html).write_text(result_page(result), "utf-8")
        return EXIT_CODES[result.verdict]


@bench.default
def load_test(
    *,
    load: LoadFlags = LoadFlags(),
    yes: Yes = False,
    dry_run: DryRun = False,
    agent: AgentFlags = AgentFlags(),
    cluster: Cluster = Cluster(),
    shown: BenchOutputFlags = BenchOutputFlags(),
    output: Output = Output(),
) -> int:
    """Measure how fast a cluster is, and name its bottleneck.

    The test writes to etcd, so it shows its plan and asks first. With --agent, that agent shows the
    result in its web UI.
    """
    from etcdscope.tools.bench.command import execute, prepare, refusal_of
    from etcdscope.tools.bench.runner import result_of

    output.open_log()
    options, earlier = load.options(), shown.check(load.workload)
    settings, notices = settings_of(cluster)
    notice(*notices)
    plan = run(prepare(settings, options))
    if reason := refusal_of(settings, plan):
        return shown.show(result_of(plan, reason), None, output)
    (sys.stderr if shown.json else sys.stdout).write(_described(plan))
    if dry_run:
        shown.show(result_of(plan, "This is a dry run."), None, output)
        return 0
    if not confirmed("Start the load test?", yes=yes):
        return shown.show(result_of(plan, "It was not confirmed."), None, output)
    if not yes:  # the cluster may have changed while the question was open
        plan = run(prepare(settings, replace(options, max_bytes=plan.growth)))
        if reason := refusal_of(settings, plan):
            return shown.show(result_of(plan, reason), None, output)
    with _progress() as progress:
        result = run(execute(settings, plan, progress))
    code = shown.show(result, earlier, output)
    if agent.agent and result.steps:
        run(_publish(result, agent))
    return code


@bench.command
def disk(
    directory: Annotated[Path, Parameter(help="A directory on the disk that etcd will use.")],
    /,
    *,
    duration: Annotated[str, Parameter(help="How long to test.")] = "10s",
    target_p99: Annotated[
        str, Parameter(name="--target-p99", help="Highest acceptable p99 of fdatasync.")
    ] = "10ms",
    yes: Yes = False,
    shown: BenchOutputFlags = BenchOutputFlags(),
    output: Output = Output(),
) -> int:
    """Test whether a disk is fast enough for etcd. Needs no etcd.

    It appends to a temporary file of 64 MB, as etcd does to its write-ahead log.
    """
    from etcdscope.tools.bench.disk import measure_disk

    seconds, target = checked_duration(duration), parse_duration(target_p99, "--target-p99")
    directory, earlier = expand_path(directory), shown.check("disk")
    if any(next(directory.glob(f"{below}*.wal"), None) for below in ("", "wal/", "member/wal/")):
        notice(f"{directory} holds etcd's data. The test slows a running member down.")
        if not confirmed("Start the disk test?", yes=yes):
            return EXIT_CODES["inconclusive"]
    with _progress() as progress:
        result = measure_disk(directory, seconds, target, progress)
    return shown.show(result, earlier, output)


@bench.command
def publish(
    file: Annotated[Path, Parameter(help="The output of bench --json.")],
    /,
    *,
    agent: ConfiguredAgent = ConfiguredAgent(),
) -> None:
    """Send a saved result to an agent, which shows it in its web UI."""
    run(_publish(_read_result(file), agent))


async def _publish(result: BenchResult, agent: AgentFlags) -> None:
    from urllib.parse import quote

    from etcdscope.agent.views.shapes import ClustersObject

    if not result.cluster_id:
        raise SettingsError(
            "The result of a disk test cannot be published, because it belongs to no cluster."
        )
    known = await agent.request("GET", "/clusters", None, ClustersObject)
    keys = [one.key for one in known.clusters if one.cluster_id == result.cluster_id]
    if not keys:
        raise SettingsError(f"The agent monitors no cluster with the id {result.cluster_id}.")
    if len(keys) > 1:
        raise SettingsError(
            f"The clusters {join_with_and(keys)} have the same id. POST the result to"
            " /api/v1/clusters/NAME/bench of the right one."
        )
    record = BenchRecord(result.at, result.cluster_id, result.verdict, result.summary)
    await agent.request("POST", f"/clusters/{quote(keys[0], safe='')}/bench", record, BenchRecord)
    notice(f"the agent now shows this result for the cluster {keys[0]}.")


def _read_result(path: Path) -> BenchResult:
    try:
        result = msgspec.json.decode(read_text(path), type=BenchResult)
    except (msgspec.DecodeError, RecursionError) as error:
        raise SettingsError(f"{path} is not the output of bench --json: {error}.") from None
    if not result.latency.count:
        raise SettingsError(f"{path} has no measurements: that test did not start.")
    return result


def _described(plan: "LoadPlan") -> str:
    options = plan.options
    load = (
        f"{count(options.rate)} {unit_of(options.workload)}/s for {duration(options.duration)}"
        if options.rate
        else f"rising rates for {duration(options.duration)} each, which slows other clients down"
    )
    growth = f"{'about' if options.rate else 'at most'} {size(plan.growth)}"
    lines = (
        f"Load test of cluster {plan.verdict.cluster}, etcd {plan.verdict.version}",
        f"  Members   {join_with_and(sorted(member.name for member in plan.targets))}",
        f"  Workload  {options.workload}: {load}",
        f"  Keys      under {options.prefix}, on a lease, deleted afterwards",
        f"  Database  grows by {growth}, to {share(plan.quota_share, 1)} of the quota",
        "            Compaction frees that space, but only a defrag shrinks the file.",
        "",
    )
    return "".join(f"{one_line(line)}\n" for line in lines)


@contextmanager
def _progress() -> Iterator["OnProgress"]:
    """Draw one line on a terminal. rich would draw in a thread, and delay the generator."""
    sys.stdout.flush()
    if not sys.stderr.isatty():
        yield lambda _, __: None
        return
    columns = os.get_terminal_size(sys.stderr.fileno()).columns or 80

    def draw(done: float, text: str) -> None:
        line = f"[{'#' * min(int(done * _BAR), _BAR):.<{_BAR}}] {text}"
        with suppress(OSError):  # a closed terminal must not prevent the cleanup
            os.write(sys.stderr.fileno(), f"\r{line[: columns - 1]}\x1b[K".encode())

    try:
        yield draw
    finally:
        sys.stderr.write("\r\x1b[K")
        sys.stderr.flush()
