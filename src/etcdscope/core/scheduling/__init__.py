"""Decides when each target is polled and each cluster evaluated. ``monitoring`` does the waiting.

Read in this order:

- ``profile``: CHECK, SINGLE or FLEET, which ``app`` chooses.
- ``state``: the states of a cluster and of a member, and their transitions.
- ``urgency``: what a cluster with a fault asks of the process. ``monitoring`` decides in
  ``process_budget`` whether it is fast or rationed, and in ``turns`` when it may poll and evaluate.
- ``coverage``: which members get a heartbeat, one read a second, in place of frequent polls.
- ``impaired``: which members fail their clients, and yet need no frequent polls.
- ``polls``, ``evaluations`` and ``depth``: the rules. ``activity``, ``readings`` and ``overload``
  are their inputs, and ``scheduled_step`` joins them to the diagnosis.

When a member of a large fleet freezes:

1. Its heartbeat is overdue. The engine reports TIMED_OUT and calls ``after_failure``, as it does
   for the first failure of each target. The member is in triage.
2. After that, and after each evaluation, the engine takes ``demand_of`` to the process budget and
   stores the answer as ``lacks_slot``. A mere suspicion gets no slot yet, so the cluster is
   rationed: ``ports_in_triage`` and ``status_in_triage`` apply.
3. With the first finding, a lone fault gets the one slot of such a fleet: ``fast_interval``.
4. If other clusters want it too, the member is left to ``missing_member`` once it has an incident.

Each source declares its own intervals. `make docs` copies them here, in seconds. "covered" is the
interval under a heartbeat, but at least one round, which lasts longest in a steady cluster.
Without the raft status, Status takes its rate.

    source       usual        fleet        fast         covered      timeout
    RAFTVARS     0.5          -            0.5          -            1.0
    STATUS       2.0          -            0.5          -            1.0
    PROBE        1.0          -            -            30.0         2.0
    METRICS      5.0          10.0         1.0          -            4.0
    MEMBERS      5.0          10.0         1.0          30.0         2.5
    PORTS        5.0          100.0        0.5          100.0        1.0
    CERTIFICATE  45.0         100.0        5.0          100.0        4.0
"""
