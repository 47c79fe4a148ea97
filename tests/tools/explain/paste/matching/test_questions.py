"""People ask in their own words. What a program printed is never taken for that."""

import pytest
from tests.tools.explain.paste.test_cases import answer, steps

from etcdscope.core.reference import situations
from etcdscope.tools.explain.paste.matching.questions import extract_question
from etcdscope.tools.explain.paste.reading.evidence import PastedText

QUESTIONS = {
    "apiserver-cannot-decrypt": "changed encryption key now secrets unreadable",
    "removed-members-return": "after the upgrade two old members are back that we removed",
    "asked-about-a-lost-password": "forgot the root password",
    "asked-how-to-turn-on-tls": "How can I switch a running etcd to TLS?",
    "asked-about-a-new-address": "changed master IP and etcd doesn't come up",
    "asked-about-an-even-number": "3 or 5 nodes?",
    "asked-about-corruption": "data is inconsistent between members",
    "asked-about-deleted-data": "accidentally deleted /var/lib/etcd",
    "asked-about-encryption": "turn on encryption at rest",
    "asked-about-events": "put events in separate etcd",
    "asked-about-lost-quorum": "lost 2 of 3 masters HELP",
    "asked-about-one-member-down": "one of three members is down, can it wait",
    "asked-about-the-disk": "is NFS ok for the data directory",
    "asked-how-fast-it-is": "how fast is my etcd",
    "asked-how-to-add-a-member": "how do I add a member",
    "asked-how-to-back-up": "how do I back up etcd?",
    "asked-how-to-connect": "which cert and key do I give etcdctl",
    "asked-how-to-downgrade": "roll back etcd version",
    "asked-how-to-get-an-object-back": "someone deleted a namespace, can I get it back",
    "asked-how-to-go-back-to-one": "added second member and now the first one is dead too",
    "asked-about-the-columns": "what does PERCENTAGE NOT IN USE mean?",
    "asked-how-to-monitor": "prometheus cannot scrape etcd",
    "asked-how-to-raise-the-quota": "how to increase the size limit to 8gb",
    "asked-how-to-remove-a-dead-member": "remove old member",
    "asked-how-to-renew-certificates": "etcd certs expired",
    "asked-how-to-replace-a-member": "replace a dead control plane node",
    "asked-how-to-restart": "hand over leadership before reboot",
    "asked-how-to-restore": "how to restore a backup",
    "asked-how-to-restore-k3s": "how to restore a backup on k3s",
    "asked-how-to-shrink": "defrag does not shrink the database",
    "asked-how-to-upgrade": "can I jump from 3.3 straight to 3.5",
    "asked-what-it-holds": "find biggest keys",
    "asked-what-slow-requests-mean": "etcd across regions",
    "asked-whether-it-is-well": "who is the leader",
    "asked-whether-to-delete-files": "wal folder is huge can i delete old files",
    "asked-why-a-member-lags": "one follower is always behind the others",
    "asked-why-it-does-not-start": "power cut and now etcd won't start",
    "asked-why-it-grows": "db keeps growing",
    "asked-why-it-is-slow": "etcd is slow",
    "asked-why-leaders-change": "leader keeps changing",
    "asked-why-one-stops-all": "rebooting one master makes the whole cluster hang",
    "asked-why-so-much-cpu": "why does etcd take so much cpu",
    "asked-why-so-much-memory": "etcd using 12GB of RAM",
    "clocks-differ": "warning about clocks being out of sync",
    "heartbeats-late": "leader is late with heartbeats",
    "peer-lost": "members can't reach each other",
    "quota-reached": "etcd is full",
    "restored-behind-the-caches": "after restore controllers see stale pods",
    "too-many-open-files": "etcd runs out of file descriptors",
    "volume-full": "etcd disk is full",
}


@pytest.mark.parametrize("name", [name for name, entry in situations().items() if entry.asks])
@pytest.mark.exhaustive_sampled
def test_each_answer_has_a_question_and_claims_no_diagnosis(name: str) -> None:
    found = answer(QUESTIONS[name])

    assert found.name == name
    assert "only on your description" in found.facts["Sure"]


def test_the_commands_are_those_of_the_place_that_the_question_names() -> None:
    assert "talosctl" in steps(answer("talos shrink etcd database"))


@pytest.mark.parametrize(
    "text",
    [
        "wal-fsync-slw",
        "logs/snapshot.log etcd-backup.log",
        "restore postgres dump to new server",
        "failed to restore the etcd snapshot of the frobnicator",
        "backup: restore: the frobnicator is gone",
        '{"level":"error","msg":"why is etcd slow?"}',
    ],
)
def test_other_subjects_and_the_words_of_programs_are_no_question(text: str) -> None:
    assert extract_question(PastedText.of(text)) == ""


def test_an_error_says_more_than_the_words_around_it() -> None:
    assert answer("Why is etcd slow? mvcc: database space exceeded").name == "quota-reached"
