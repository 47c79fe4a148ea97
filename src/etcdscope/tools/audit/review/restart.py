"""Restart: whether each member would come back."""

from collections.abc import Iterator

from etcdscope.core.detect.facts.restart import files_of, restart_outlook
from etcdscope.core.detect.status.voters import voters
from etcdscope.model.public.audit import AuditLine
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.window import Window
from etcdscope.tools.audit.review.findings import NO_RESPONSE, not_seen, responding


def restart_lines(window: Window) -> Iterator[AuditLine]:
    outlooks = {member: restart_outlook(window, member) for member in window.members}
    if missing := voters(window).unavailable:
        yield AuditLine(
            "restart-would-fail",
            "advice",
            f"The cluster lacks the vote of {window.labels(missing)}, so a restart of another"
            " member can lose the quorum.",
            change="For the reason, run etcdscope check.",
        )
    # The outlooks of its peers have a member's problem too.
    for problem in dict.fromkeys(one for outlook in outlooks.values() for one in outlook.problems):
        yield AuditLine(
            "restart-would-fail",
            "danger" if problem.certain else "advice",
            problem.summary,
            change=problem.repair,
            member=window.label(problem.member),
        )
    # New connections alone do not show that a member would start.
    fine = {
        m.id: one for m, one in outlooks.items() if one.comes_back and (one.read or not one.unseen)
    }
    if fine and not missing:
        paths = dict.fromkeys(path for one in fine.values() for path in one.read)
        basis = f"Read from {join_with_and(paths)}." if paths else ""
        yield AuditLine(
            "restart-would-fail",
            "fine",
            f"Nothing was found that prevents a restart of {window.labels(fine)}.",
            basis,
        )
    elsewhere = [m for m, one in outlooks.items() if files_of(m.label) in one.unseen]
    up = responding(window, elsewhere)
    if up:
        yield AuditLine("restart-would-fail", "unknown", files_of(window.labels(up)))
    if down := [member.id for member in elsewhere if member.id not in up]:
        yield not_seen("restart-would-fail", f"the files of {window.labels(down)}", NO_RESPONSE)
    merged = {files_of(member.label) for member in elsewhere}
    unseen = (what for one in outlooks.values() for what in one.unseen if what not in merged)
    for what in dict.fromkeys(unseen):
        yield AuditLine("restart-would-fail", "unknown", what)
