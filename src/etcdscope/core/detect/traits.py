"""What a detector declares about its findings, so that diagnosis needs no lists of cause ids."""

from enum import Flag, auto


class Trait(Flag):
    """A property that all findings of a detector have."""

    NONE = 0

    # The domain. One bad link or disk shows as several causes of its domain in turn.
    NETWORK = auto()
    STORAGE = auto()

    # The kind of network fault.
    CUT = auto()  # no messages get through
    LOSSY = auto()  # the link works between stalls, and TCP backs off

    # The state of the member that the finding names.
    ABSENT = auto()  # it serves neither clients nor peers
    CRASHED = auto()  # its process or host is gone, which does not end by itself
    ISOLATED = auto()  # it runs, but has lost its peers
    UNREACHABLE = auto()  # it works, but etcdscope cannot reach it
    WRONG_DATA = auto()  # its data differs from the cluster's, and stopping it does not change that
    BY_MAJORITY = auto()  # that shows only in a comparison with a majority of the voters

    # The state of the cluster.
    OUTAGE = auto()  # while the finding is critical, no requests are served
    STOPS_WRITES = auto()  # etcd accepts no writes; reports count this time as unavailable
    EXPLAINS_SILENCE = auto()  # it explains why no member responds, even as a warning
    NEEDS_MEMBERS_BACK = auto()  # the advice is to start members, or to rebuild from a survivor

    # It reports something that has happened, for a limited time. A person may close it.
    PAST_EVENT = auto()
    # It often comes in short episodes, so its incident waits for the next one before it closes.
    EPISODIC = auto()
    # Its value hovers for hours, so hysteresis applies to its severity too, not only to its end.
    KEEPS_SEVERITY = auto()

    # When the finding is expected, and therefore joins an open incident.
    SYMPTOM = auto()  # clients or peers notice it during any fault that disturbs Raft
    DURING_RECOVERY = auto()  # a member shows it while it reconnects and catches up
    AFTER_OUTAGE = auto()  # it shows while nodes boot and all clients return at once
    SPREADS = auto()  # the same clients, or the same partition, cause it on several members
