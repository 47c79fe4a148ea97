"""Options of the whole suite, and the line between unit and system tests.

``make check`` runs the unit tests. They start no process, reach no other host and wait for no
clock, and whatever tries to fails here. A test that must is marked ``system`` and belongs to
``make test-slow``, unless it is also ``quick`` (``make test``) or ``live`` (``make test-live``).
``etcd`` and ``browser`` include ``system``. A ``nightly`` test of any kind runs only in
``make test-live``.
"""

import asyncio
import gc
import ipaddress
import logging
import os
import signal
import sys
import tempfile
import time
import uuid
from collections.abc import Awaitable, Generator, Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers
from tests.chromium import chromium
from tests.directories import keep_temporary_files_in_memory
from tests.samples import left_out_of_check, left_out_of_ci
from tests.stages import SPELLINGS, mentions, required_markers, start_order
from tests.virtual_time import VirtualLoop

from etcdscope_lab.spec import HostUnsupported

pytest_plugins = ["tests.recordings", "tests.output.screens"]

# How long an example takes says something about the machine, not about the code.
# Each run tries the same examples, unless --hypothesis-seed selects others.
settings.register_profile(
    "any machine",
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    derandomize=True,
    database=None,
)
settings.register_profile("seeded", settings.get_profile("any machine"), derandomize=False)
settings.load_profile("any machine")
# What the tests start shall hear SIGHUP and Ctrl-C, also if nohup or a CI runner started them.
signal.signal(signal.SIGHUP, signal.SIG_DFL)
signal.signal(signal.SIGINT, signal.default_int_handler)

HERE = str(Path(__file__).parent)
# In CI, the lack of root or Chromium is a failure.
MAY_SKIP = not os.environ.get("CI")
PROCESSES = frozenset({"subprocess.Popen", "os.fork", "os.posix_spawn", "os.exec", "os.system"})
# Who polls for a condition may pause between two looks; who sleeps for longer waits for the clock.
PAUSE_S = 0.05


class Boundary:
    """What a unit test may not do. ``crossed``: what the running one did; None in system tests."""

    crossed: list[str] | None = None

    def refuse(self, what: str) -> None:
        """Fail the running unit test, also where the code under test swallows the error."""
        if self.crossed is not None:
            self.crossed.append(what)
            raise RuntimeError(f"a unit test {what}; mark it `system`")

    def audit(self, event: str, args: tuple[object, ...]) -> None:
        """Judge what Python is about to ask of the system."""
        if self.crossed is None:
            return
        if event in PROCESSES:
            self.refuse(f"starts a process: {args[0]!r}")
        elif event in ("socket.connect", "socket.bind") and _is_outside(args[1]):
            self.refuse(f"leaves this machine: {event} {args[1]!r}")
        elif event == "socket.getaddrinfo" and _is_foreign_name(args[0]):
            self.refuse(f"asks a name server for {args[0]!r}")


BOUNDARY = Boundary()


def _is_outside(address: object) -> bool:
    if not isinstance(address, tuple):  # a Unix socket
        return False
    host = str(address[0])
    return host != "localhost" and not ipaddress.ip_address(host or "0.0.0.0").is_loopback


def _is_foreign_name(host: object) -> bool:
    name = host.decode() if isinstance(host, bytes) else host
    if not isinstance(name, str) or name in ("", "localhost"):
        return False
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return True
    return False


def _refuse_sleeping() -> None:
    """Replace both sleeps; tasks of the product may sleep in the background, tests may not."""
    sleep, pause = time.sleep, asyncio.sleep

    def sleeping(seconds: float) -> None:
        if seconds > PAUSE_S:
            BOUNDARY.refuse(f"sleeps for {seconds} s")
        sleep(seconds)

    def pausing(delay: float, result: object = None) -> Awaitable[object]:
        by_test = sys._getframe(1).f_code.co_filename.startswith(HERE)
        if by_test and delay > PAUSE_S and not isinstance(asyncio.get_running_loop(), VirtualLoop):
            BOUNDARY.refuse(f"sleeps for {delay} s")
        return pause(delay, result)

    time.sleep = sleeping  # type: ignore[assignment]
    asyncio.sleep = pausing  # type: ignore[assignment]


def pytest_addoption(parser: pytest.Parser) -> None:
    """Let stories accept what is reported now."""
    parser.addoption(
        "--rewrite",
        action="store_true",
        help="write the story that the core tells now into tests/scenarios/*.txt; review the diff",
    )


def pytest_sessionstart(session):
    """Give each worker its own share of the CPU.

    Linux divides the CPU among process sessions, and every process of a lab has its own. All
    workers and their agents together would get only as much as one etcd member.
    `nice` counts only within a session, so the new session gets the worker's value.
    """
    if hasattr(session.config, "workerinput"):
        os.setsid()
        if niceness := os.nice(0):
            with suppress(OSError):  # not every kernel groups processes by session
                Path("/proc/self/autogroup").write_text(str(niceness), encoding="ascii")


@pytest.fixture(autouse=True)
def state_home():
    """Give each test a state directory of its own, which is created only if it is used."""
    shared = os.environ["XDG_STATE_HOME"]
    os.environ["XDG_STATE_HOME"] = own = f"{shared}/{uuid.uuid4().hex}"
    yield Path(own)
    os.environ["XDG_STATE_HOME"] = shared


@pytest.fixture(autouse=True)
def _own_log_handlers():
    """Remove the handler of a command that ran in this process; it would shorten later records."""
    before = set(logging.root.handlers)
    yield
    for handler in set(logging.root.handlers) - before:
        if type(handler) is logging.StreamHandler:
            logging.root.removeHandler(handler)


@pytest.fixture(
    scope="module", params=[False, pytest.param(True, marks=pytest.mark.live)], ids=["any", "exact"]
)
def exact(request):
    """Run the test again in `make test-live`, where it also asserts exact pages and delays."""
    return request.param


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config) -> None:
    """Watch the boundary from the first test on."""
    keep_temporary_files_in_memory()
    state = tempfile.TemporaryDirectory(prefix="state-")  # never the user's own
    config.add_cleanup(state.cleanup)
    os.environ["XDG_STATE_HOME"] = state.name
    os.environ.pop("STATE_DIRECTORY", None)
    if config.getoption("hypothesis_seed", None) is not None:
        settings.load_profile("seeded")
    # Hypothesis mixes the literals of all imported modules into its examples, which would then
    # depend on the tests that a worker ran before. It has no setting for that.
    assert providers._get_local_constants
    providers._get_local_constants = providers.Constants
    sys.addaudithook(BOUNDARY.audit)
    _refuse_sleeping()


def pytest_ignore_collect(collection_path, config):
    """Do not import the hundreds of files in which ``-m`` can select nothing."""
    if collection_path.match("test_*.py"):
        required = required_markers(config.option.markexpr)
        if not all(mentions(collection_path, marker) for marker in required):
            return True
    return None


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config, items):
    """Complete the markers before ``-m`` selects, and start the longest files first."""
    for item in left_out_of_check(items):
        item.add_marker("exhaustive")
    for item in items:
        _complete_markers(item)
    for item in left_out_of_ci(items, config.getoption("hypothesis_seed", None) or "0"):
        item.add_marker("nightly")
    yield
    if required_markers(config.option.markexpr):
        items.sort(key=start_order)


def _complete_markers(item):
    markers = {marker.name for marker in item.iter_markers()}
    if markers & {"etcd", "browser"}:
        if item.path.is_relative_to(HERE) and not item.path.is_relative_to(Path(HERE, "system")):
            raise pytest.UsageError(f"{item.nodeid} starts real programs: move it to tests/system.")
        item.add_marker("system")
        markers.add("system")
    if "system" in markers and not markers & {"quick", "live"}:
        item.add_marker("slow")
    if "live" in markers and "system" not in markers:
        raise pytest.UsageError(f"{item.nodeid} is live, so mark it `system` too.")
    if "sampled" in markers and not item.get_closest_marker("sampled").args:
        raise pytest.UsageError(f"Say how many cases of {item.nodeid} CI runs, as in sampled(3).")
    for marker in markers & SPELLINGS.keys():
        if not mentions(item.path, marker):
            raise pytest.UsageError(
                f"Write pytest.mark.{marker} in {item.path} itself, or its stage will miss it."
            )
    if MAY_SKIP and "browser" in markers and not chromium():
        item.add_marker(pytest.mark.skip(reason="needs Chromium"))


def pytest_terminal_summary(terminalreporter, config):
    """Name the seeds of a run that does not use the usual ones."""
    if (seed := config.getoption("hypothesis_seed", None)) is not None:
        hashes = os.environ.get("PYTHONHASHSEED", "random")
        terminalreporter.line(f"PYTHONHASHSEED={hashes} --hypothesis-seed={seed}")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    """Report a test as skipped if its fault needs root or a program that this machine lacks."""
    report = yield
    error = call.excinfo.value if call.excinfo else None
    while isinstance(error, ExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    if MAY_SKIP and isinstance(error, HostUnsupported):
        report.outcome = "skipped"
        report.longrepr = (str(item.path), item.location[1] + 1, str(error))
    return report


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Keep the garbage collector from visiting thousands of tests again and again."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(20_000)
        gc.enable()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Hold the boundary for unit tests, their fixtures included."""
    BOUNDARY.crossed = None if item.get_closest_marker("system") else []


def pytest_sessionfinish() -> None:
    """Lift the boundary: audit hooks outlive the names that ``Boundary.audit`` needs."""
    BOUNDARY.crossed = None


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Iterator[None]:
    """Fail a unit test that crossed the boundary, whatever became of the error."""
    yield
    if BOUNDARY.crossed:
        pytest.fail(f"this unit test {BOUNDARY.crossed[0]}; mark it `system`", pytrace=False)
