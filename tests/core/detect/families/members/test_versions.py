"""Whether the members run the same version, and what is known to be wrong with it."""

import pytest
from tests.core.detect.windows import NOW, Signals, found, window

from etcdscope.core.detect.families.members.versions import (
    members_returned,
    version_known_bad,
    version_skew,
)
from etcdscope.model.cluster import Member, MemberList
from etcdscope.model.knowledge.releases import releases
from etcdscope.model.knowledge.version import version_of
from etcdscope.model.persisted import KnownMember, PersistedState
from etcdscope.model.reading import Observation, Reading, Value
from etcdscope.model.records import replace
from etcdscope.model.signal import AUTH_ON, MEMBER_LIST, PROGRESS_MATCH, RAFT_LEAD, VERSION, Signal
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window

DAY = 86_400.0
OWN = Observation(PROGRESS_MATCH, 5, "a1")


def running(*versions: str, learners: str = "", moved: float | None = None) -> Window:
    """Return members with these versions; ``moved``: seconds since the last one was upgraded."""
    seen: dict[str, Signals] = {f"m{i}": {VERSION: v} for i, v in enumerate(versions, start=1)}
    found_ = window(seen, members=" ".join(seen), learners=learners)
    if moved is None:
        return found_
    known = tuple(KnownMember(m, m, version_at=NOW - moved) for m in seen)
    return replace(found_, persisted=PersistedState(members=known))


@pytest.mark.parametrize(
    ("seen", "said"),
    [
        pytest.param(running("3.5.30", "3.5.30", "3.5.30"), [], id="one version"),
        pytest.param(
            running("3.4.23", "3.5.30", "3.5.30", moved=60),
            [("cluster", "info")],
            id="an upgrade under way",
        ),
        pytest.param(
            running("3.4.23", "3.5.30", "3.5.30", moved=DAY + 1),
            [("cluster", "warning")],
            id="an upgrade that was forgotten",
        ),
        pytest.param(
            running("3.5.29", "3.5.30", "3.5.30", moved=DAY + 1),
            [("cluster", "info")],
            id="patches may be mixed for long",
        ),
        pytest.param(
            running("3.4.23", "3.6.1", "3.6.1", moved=60),
            [("cluster", "warning")],
            id="two minor versions apart is not supported",
        ),
        pytest.param(running("3.5.30", "", "3.5.30"), [], id="one says nothing"),
    ],
)
def test_mixed_versions_are_graded_by_how_long_nothing_moves(
    seen: Window, said: list[tuple[str, str]]
) -> None:
    assert found(version_skew, seen) == said


def test_member_that_holds_the_cluster_back_is_named() -> None:
    (finding,) = version_skew(running("3.5.30", "3.4.23", "3.5.30"))

    assert finding.summary.endswith("3.4.23 (m2) to 3.5.30, so the cluster behaves as 3.4")


@pytest.mark.parametrize(
    ("seen", "said"),
    [
        pytest.param(running("3.5.2", "3.5.2", "3.5.2"), [("cluster", "warning")], id="loses data"),
        pytest.param(running("3.5.30", "3.5.2", "3.5.30"), [("m2", "warning")], id="one member"),
        pytest.param(running("3.5.12", "3.5.12"), [("cluster", "info")], id="revokes leases"),
        pytest.param(running("3.5.30", "3.5.30", "3.5.30"), [], id="nothing that it can meet"),
        pytest.param(running("3.6.18", "3.6.18", "3.6.18"), [], id="nothing known"),
        pytest.param(running("3.6.5", "3.6.5", "3.6.5"), [], id="kubeadm 1.34"),
        pytest.param(running("3.6.8", "3.6.8", "3.6.8"), [], id="kubeadm 1.36"),
        pytest.param(running("3.7.0", "3.7.0", "3.7.0"), [], id="kubeadm 1.37"),
        pytest.param(running("3.6.99", "3.6.99", "3.6.99"), [], id="newer than the list"),
        pytest.param(running("3.5.26"), [], id="a single member has nobody to bring back"),
        pytest.param(running("3.5.3"), [("cluster", "warning")], id="a single member loses writes"),
        pytest.param(running("4.0.0-rc.1"), [], id="to come"),
    ],
)
def test_version_with_a_defect_that_can_be_met_is_reported(
    seen: Window, said: list[tuple[str, str]]
) -> None:
    assert found(version_known_bad, seen) == said


def test_defect_of_users_needs_users() -> None:
    def issues(auth: float) -> set[str]:
        seen = window({"m1": {VERSION: "3.5.5", AUTH_ON: auth}}, members="m1")
        return {str(e.value) for f in version_known_bad(seen) for e in f.evidence}

    assert issues(1.0) - issues(0.0) == {"etcd-io/etcd#14571"}


def test_a_finding_counts_the_other_defects_and_gives_the_date_of_the_list() -> None:
    (finding,) = version_known_bad(running("3.5.25", "3.5.25", "3.5.25"))

    assert finding.summary.endswith(f"(5 more in the list of {releases().checked})")
    assert "etcd-io/etcd#21417" in {one.value for one in finding.evidence}


@pytest.mark.parametrize(
    ("text", "version"),
    [
        ("3.5.30", (3, 5, 30)),
        ("3.6.0-rc.2", (3, 6, 0)),
        ("", None),
        ("unknown", None),
        (None, None),
    ],
)
def test_version_is_read(text: str | None, version: tuple[int, int, int] | None) -> None:
    assert version_of(text) == version


def test_a_member_that_only_the_list_knows_has_no_vote() -> None:
    """Raft learns of a new member before the list does, and forgets a removed one before."""
    rows = tuple(Member(f"a{i}", f"m{i}", (f"http://m{i}:2380",)) for i in (1, 2))

    def after(*seen: tuple[float, Signal, Value, str]) -> Window:
        slid = Window()
        for at, signal, value, key in seen:
            own = [OWN] if signal is PROGRESS_MATCH else []
            reading = Reading(
                SourceName.STATUS,
                "",
                at,
                member="a1",
                observations=(Observation(signal, value, key), *own),
            )
            slid = slide(slid, [reading], at)
        return slid

    both = (MEMBER_LIST, MemberList(rows), "")
    alone, joined = (PROGRESS_MATCH, 5, "a1"), (PROGRESS_MATCH, 5, "a2")
    leads, follows = (8, RAFT_LEAD, "a1", ""), (8, RAFT_LEAD, "a2", "")
    back = after(leads, (10, *both), (11, *alone))

    assert [m.id for m in back.removed_but_listed] == ["a2"]
    assert found(members_returned, back) == [("cluster", "warning")]
    assert not after(leads, (9, *alone), (10, *both)).removed_but_listed, "it is being added"
    assert not after(leads, (9.5, *joined), (10, *both), (11, *alone)).removed_but_listed, (
        "being removed"
    )
    assert not after(follows, (10, *both), (11, *alone)).removed_but_listed, "forced to lead alone"
    assert len(after((10, *both), (11, *joined)).voters) == 2
