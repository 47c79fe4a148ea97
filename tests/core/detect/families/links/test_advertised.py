"""Addresses that members advertise: right, wrong for everybody, or out of our reach."""

from collections.abc import Sequence

import pytest
from tests.core.detect.windows import Away, Signals, ago, found, look, refused, window

from etcdscope.agent.sources.discover import urls_to_probe
from etcdscope.core.detect.families.links.advertised import advertised_url_unreachable
from etcdscope.model.records import replace
from etcdscope.model.signal import ADVERTISED_STATE, PLACE, PORT_STATE
from etcdscope.model.timeseries.window import Window

OWN = "http://m3:2379"
OTHER = "http://10.0.0.9:2379"
LOCAL = "http://127.0.0.1:2379"


def advertises(
    *urls: str,
    told: Signals | None = None,
    peers: Sequence[str] = (),
    away: dict[str, Away] | None = None,
) -> Window:
    """Return a window in which we look at m3 at its own URL, and it advertises these."""
    seen = window({"m3": told or {}}, away=away)
    members = tuple(
        replace(m, client_urls=urls, peer_urls=tuple(peers) or m.peer_urls) if m.id == "m3" else m
        for m in seen.members
    )
    return replace(seen, members=members)


def at(url: str, state: str) -> Signals:
    return {ADVERTISED_STATE: {url: state}}


REFUSES: Signals = {PORT_STATE: {"peer": ago(*((age, "refused") for age in (14.0, 7.0, 0.1)))}}
REFUSED_BEFORE: Signals = {PORT_STATE: {"peer": ago(*((a, "refused") for a in (34.0, 27.0, 20.0)))}}
REFUSED_ONCE: Signals = {PORT_STATE: {"peer": ago((7.0, "open"), (0.1, "refused"))}}


@pytest.mark.parametrize(
    ("seen", "expected"),
    [
        pytest.param(advertises(OWN), None, id="where we look at it"),
        pytest.param(advertises(f"{OWN}/"), None, id="the same, written otherwise"),
        pytest.param(advertises(OTHER), None, id="urls_to_probe, not knocked on yet"),
        pytest.param(advertises(OTHER, told=at(OTHER, "open")), None, id="urls_to_probe, and open"),
        pytest.param(advertises(LOCAL), "warning", id="loopback"),
        pytest.param(advertises(LOCAL, told={PLACE: "k0s"}), None, id="as k0s does"),
        pytest.param(advertises("http://0.0.0.0:2379"), "warning", id="no address at all"),
        pytest.param(advertises(OTHER, told=at(OTHER, "refused")), "warning", id="wrong port"),
        pytest.param(advertises(OTHER, told=at(OTHER, "silent")), "info", id="out of our reach"),
        pytest.param(advertises(OTHER, told=at(OTHER, "unresolved")), "info", id="no name here"),
        pytest.param(advertises(OWN, LOCAL), "info", id="one of two"),
        pytest.param(advertises(LOCAL, away={"m3": refused(9.0)}), None, id="it is down"),
        pytest.param(advertises(), None, id="it advertises nothing"),
        pytest.param(advertises(OWN, peers=["http://localhost:2380"]), "warning", id="peer URL"),
        pytest.param(advertises(OWN, told=REFUSES), "warning", id="its peer port refuses"),
        pytest.param(advertises(OWN, told=REFUSED_ONCE), None, id="for a moment"),
        pytest.param(advertises(OWN, told=REFUSED_BEFORE), None, id="it was down, and is back"),
    ],
)
def test_severity_of_a_wrong_url_depends_on_who_can_reach_it(
    seen: Window, expected: str | None
) -> None:
    assert found(advertised_url_unreachable, seen) == ([("m3", expected)] if expected else [])


def test_loopback_urls_are_fine_on_one_machine() -> None:
    """A log that is read is no place from which anybody looks."""
    seen = advertises("http://127.0.0.1:23790", peers=["http://127.0.0.1:23800"])
    targets = {
        (s, f"http://127.0.0.1:{i}"): replace(seen_at, endpoint=f"http://127.0.0.1:{i}")
        for i, ((s, _), seen_at) in enumerate(seen.targets.items())
    }

    assert found(advertised_url_unreachable, replace(seen, targets=targets)) == []

    log = look("logs", "m3")
    targets[log.source, "log:m3"] = replace(log, endpoint="log:m3")
    assert found(advertised_url_unreachable, replace(seen, targets=targets)) == []


def test_only_other_urls_are_probed() -> None:
    seen = advertises(OWN, OTHER, LOCAL)

    assert urls_to_probe(seen, OWN) == (OTHER,)
    assert urls_to_probe(seen, "http://nobody:2379") == ()
