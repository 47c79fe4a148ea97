"""What detectors get to see of the members' logs: by member, by kind, by the events' own time."""

from tests.core.detect.logs import heard, reads, said
from tests.core.detect.windows import refused, window

from etcdscope.core.detect.facts import logs
from etcdscope.model.values.logs import FSYNC_SLOW, SERVER_READY, WAL_CORRUPT

OLD = said(900, FSYNC_SLOW)
NEW = said(5, FSYNC_SLOW, seconds=1.2)


def test_events_are_selected_by_their_own_time() -> None:
    seen = heard(window(), {"m2": [OLD, NEW]})

    assert logs.events(seen, "m2", FSYNC_SLOW) == (OLD, NEW)
    assert logs.events(seen, "m2", FSYNC_SLOW, within=60) == (NEW,)
    assert logs.events(seen, "m1", FSYNC_SLOW) == ()
    assert logs.last_event(seen, "m2", FSYNC_SLOW) == NEW
    assert logs.last_event(seen, "m2", WAL_CORRUPT) is None


def test_events_from_before_the_member_id_was_known_belong_to_the_member() -> None:
    seen = heard(window(targets=[reads("log:m2", "m2")]), {"log:m2": [OLD], "m2": [NEW]})

    assert logs.writers(seen) == ("m2",)
    assert logs.events(seen, "m2", FSYNC_SLOW) == (OLD, NEW)


def test_log_of_an_unknown_member_is_its_own_subject() -> None:
    seen = heard(window(), {"log:spare": [NEW]})

    assert logs.writers(seen) == ("log:spare",)
    assert logs.writer_subject(seen, "log:spare").kind == "endpoint"
    assert logs.writer_label(seen, "log:spare") == "spare"


def test_fatal_event_counts_until_the_member_runs_again() -> None:
    words = said(30, WAL_CORRUPT, "fatal")
    gone = {"m2": refused(31)}

    assert logs.fatal_event(heard(window(away=gone), {"m2": [words]}), "m2", WAL_CORRUPT) == words
    assert logs.fatal_event(heard(window(), {"m2": [words]}), "m2", WAL_CORRUPT) is None
    alive = [words, said(3, SERVER_READY)]
    assert logs.fatal_event(heard(window(away=gone), {"m2": alive}), "m2", WAL_CORRUPT) is None
