"""What is written to a terminal, on real pseudo-terminals."""

import os
import pty
import select
import time
import tty
from collections.abc import Iterator
from threading import Event, Thread

import pytest
from tests.deadline import HANG_S

from etcdscope.runtime.outlet import BACKLOG, Outlet

pytestmark = pytest.mark.system


class Ends:
    """A pseudo-terminal, and an outlet to it."""

    def __init__(self) -> None:
        self.master, self.slave = pty.openpty()
        tty.setraw(self.slave)
        self.gone, self.behind = Event(), Event()
        self.outlet = Outlet(self.slave, self.gone.set, self.behind.set)
        self._open = True

    def read_until(self, done) -> bytes:
        """Return what has come by the time that ``done`` accepts it."""
        found, deadline = b"", time.monotonic() + HANG_S
        while not done(found):
            assert time.monotonic() < deadline, f"{len(found)} bytes, the last: {found[-20:]!r}"
            if select.select([self.master], [], [], 0.05)[0]:
                found += os.read(self.master, 1 << 16)
        return found

    def hang_up(self) -> None:
        if self._open:
            self._open = False
            os.close(self.master)
            os.close(self.slave)


@pytest.fixture(params=["its own descriptor", "a shared descriptor"])
def ends(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Ends]:
    if request.param == "a shared descriptor":  # as in a container without /dev/pts

        def nameless(_: int) -> str:
            raise OSError

        monkeypatch.setattr(os, "ttyname", nameless)
    opened = Ends()
    yield opened
    opened.hang_up()
    opened.outlet.close(1.0)


def test_all_is_written_in_its_order(ends: Ends) -> None:
    texts = [f"{number:05} é ".encode() for number in range(5000)]
    for text in texts:
        ends.outlet.write(text)
    wanted = b"".join(texts)
    assert ends.read_until(lambda found: len(found) >= len(wanted)) == wanted
    assert ends.outlet.drained(HANG_S)
    assert not ends.behind.is_set()


def test_what_nobody_reads_is_dropped_and_reported_once_there_is_room(ends: Ends) -> None:
    frame = b"x" * 50_000
    for _ in range(3 * BACKLOG // len(frame)):
        ends.outlet.write(frame)
    assert not ends.outlet.drained(0.1)
    assert not ends.behind.is_set()

    read = ends.read_until(lambda _: ends.behind.is_set())
    ends.outlet.write(b"and on")
    read += ends.read_until(lambda found: found.endswith(b"and on"))
    assert len(read) < 2 * BACKLOG


def test_what_was_forgotten_makes_room_for_what_comes_last(ends: Ends) -> None:
    ends.outlet.write(b"x" * BACKLOG)
    assert not ends.outlet.drained(0.3)
    ends.outlet.forget()
    ends.outlet.write(b"the end")
    ends.outlet.close(HANG_S)
    assert len(ends.read_until(lambda found: found.endswith(b"the end"))) < BACKLOG


def test_a_terminal_that_nobody_reads_holds_up_no_end(ends: Ends) -> None:
    ends.outlet.write(b"x" * BACKLOG)
    closing = Thread(target=ends.outlet.close, args=(0.3,), daemon=True)
    closing.start()
    closing.join(HANG_S)

    assert not closing.is_alive()
    assert ends.outlet.drained(HANG_S), "the unread text is given up"


@pytest.mark.parametrize("written", [b"", b"x" * BACKLOG], ids=["idle", "while it writes"])
def test_a_terminal_that_is_gone_is_reported_and_written_to_no_more(
    ends: Ends, written: bytes
) -> None:
    ends.outlet.write(written)
    ends.hang_up()
    assert ends.gone.wait(HANG_S)
    ends.outlet.write(b"nobody reads this")
    assert ends.outlet.drained(HANG_S)
