"""A step that erases or replaces data comes after a step that saves it.

The rule is checked on the printed text of every cause and every entry of `explain`.
"""

import re
from functools import cache

import pytest
from tests.core.runbooks.simulation import cluster_of, member
from tests.tools.explain.paste.advice import PLACES

from etcdscope.core import reference
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.runbooks.advice import CLUSTER_OF_ONE, UNKNOWN_CLUSTER, advise
from etcdscope.core.runbooks.incidents import cause_runbook
from etcdscope.model.cluster import Alarm
from etcdscope.model.incident import Step
from etcdscope.model.plan import ClusterState
from etcdscope.model.remedy import Remedy
from etcdscope.tools.explain.paste.diagnosis import _runbook
from etcdscope.tools.explain.paste.matching.variants import apply_variant

ERASING_COMMAND = re.compile(
    r"etcdctl (?:[^;|&]* )?(?:del (?!etcdscope-test)|rm |compact |member remove )"
    r"|(?<![\w-])(?<!docker )(?<!trap ')rm (?!.*(?:db\.tmp|reset-flag))|\bfsck |mkfs|--purge"
    r"|(?:kubeadm|k0s|talosctl .*) reset\b|reset\.yml|--cluster-reset|--force-new-cluster"
    r"|delete (?:pvc|machine)|helm uninstall|patronictl remove|remove-node|remove-member|etcd leave"
    r"|snapshot-restore|restore-backup|(?:dbctl|k0s) restore|--recover-from|cluster-restore\.sh"
)
ERASING_SENTENCE = re.compile(
    r"(?:^|[.:,;] |\band |\bthen |\bor |etcdscope )"
    r"(?:wipe|erase|empty|delete|discard) (?!no |nothing|neither)"
    r"(?:[\w']+ ){0,3}(?:data|keys?|revisions|what nobody needs)\b",
    re.IGNORECASE,
)
SAVING_COMMAND = re.compile(
    r"snapshot save|backup save|etcd snapshot |k0s backup|cluster-backup\.sh|snapshot-save"
    r"|dbctl backup|\bcp -a|talosctl .* cp |\bmv \S+ \S+\.(?:old|kept)|Retain|\btar -c"
)
SAVING_SENTENCE = re.compile(
    r"(?:save|take) (?:a snapshot|snapshots)|keep a copy|copy (?:its|the) (?:data|directory|files)"
    r"|data is kept as",
    re.IGNORECASE,
)
# A learner, or a member that has never started, has no data that the voters lack.
WITHOUT_DATA = re.compile(r"learner|NEW_MEMBER|unstarted|never[ -](?:start|ran|run)", re.IGNORECASE)

CLUSTERS = (
    ClusterState(),
    cluster_of(member(1), member(2), member(3), alarms=(Alarm("NOSPACE", "a1"),)),
    cluster_of(member(1, up=False), member(2), member(3), leader_id="a2"),
    cluster_of(member(1, up=False), member(2, up=False), member(3), leader_id=""),
)


@cache
def effects(step):
    """Return whether a step saves data, and whether it erases data before it has saved any."""
    saves = SAVING_COMMAND.search(step.run)
    if erases := ERASING_COMMAND.search(step.run):
        saves_first = saves and saves.start() <= erases.start()
    else:
        erases, saves_first = ERASING_SENTENCE.search(step.say), saves
    says_so = SAVING_SENTENCE.search(step.say)
    return bool(saves or says_so), bool(erases and not (saves_first or says_so))


def unsaved(runbook):
    """Yield the steps that erase data before any has been saved on the reader's way to them."""
    saved_in, branch = set(), ""
    for step in runbook:
        branch = step.say if step.branch else branch
        case = step.alternative or branch
        saves, erases = effects(step)
        harmless = "remove" in step.run and WITHOUT_DATA.search(f"{step.say} {step.run}")
        if erases and not (saved_in & {"", case} or harmless or step.heading or step.branch):
            yield f"{step.say} $ {step.run}"
        if saves:
            saved_in.add(case)


def may_erase(step):
    """Return whether a written step needs a closer look. Few do, which keeps the test short."""
    return isinstance(step, Remedy) or effects(step)[1]


def runbooks_of_causes(platform):
    for cause in DETECTORS:
        by_subject = (advice.runbook for advice in cause.advice_by_subject.values())
        for written in (cause.runbook, *cause.runbook_variants.values(), *by_subject):
            if WITHOUT_DATA.search(cause.id) or not any(map(may_erase, written)):
                continue
            for cluster in CLUSTERS:
                blanks = {"member_id": "a1"} if cluster.members else {}
                yield cause.id, cause_runbook(platform, cluster, written, blanks, folds=True)


@cache
def entries():
    """Return those that may erase data somewhere, also in each of their variants."""
    tables = ("alerts", "errors", "flags", "messages", "metrics", "situations", "terms")
    replaced = {f"@{name}" for place in reference.places().values() for name in place.replaces}
    found = []
    for name, entry in (item for table in tables for item in getattr(reference, table)().items()):
        for one in (entry, *(apply_variant(entry, when) for when in getattr(entry, "when", ()))):
            texts = {*one.steps, *getattr(one, "several", ()), *getattr(one, "alone", ())}
            if texts & replaced or any(map(may_erase, reference.steps(texts))):
                found.append((name, one))
    return found


def runbooks_of_entries(platform):
    place, written = reference.places().get(platform), {}
    for name, entry in entries():
        written[_runbook(entry, place, 0), UNKNOWN_CLUSTER] = name
        if getattr(entry, "alone", ()):
            written[_runbook(entry, place, 1), CLUSTER_OF_ONE] = name
    for (steps, cluster), name in written.items():
        yield name, advise(steps, platform, cluster)


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("runbooks", [runbooks_of_causes, runbooks_of_entries])
@pytest.mark.parametrize("platform", PLACES)
def test_data_is_saved_before_a_step_erases_or_replaces_it(runbooks, platform):
    wrong = {(name, step) for name, runbook in runbooks(platform) for step in unsaved(runbook)}

    assert wrong == set()


SAVE, ERASE = Step("Save.", "etcdctl snapshot save a.db"), Step("Clean.", "kubeadm reset")


@pytest.mark.parametrize(
    ("runbook", "mistakes"),
    [
        ([SAVE, ERASE], 0),
        ([ERASE, SAVE], 1),
        ([Step("Stop the copy at once, and wipe its data directory.")], 1),
        ([Step("Let etcdscope discard old revisions.", "etcdscope fix")], 1),
        ([Step("Clean.", "cp -a /var/lib/etcd /root/kept && kubeadm reset")], 0),
        ([Step("A:", branch="alternative"), SAVE, Step("B:", branch="alternative"), ERASE], 1),
        ([Step(SAVE.say, SAVE.run, alternative="If so:"), ERASE], 1),
    ],
)
def test_the_rule_notices_a_mistake(runbook, mistakes):
    assert len([*unsaved(runbook)]) == mistakes
