"""Which revision counts as the last one before an accident."""

import random

import pytest

from etcdscope.agent.sources.registry.bursts import find_bursts, last_large
from etcdscope.agent.sources.registry.deletion_history import DeletionCollector
from etcdscope.agent.sources.registry.object_marks import WriteMarks
from etcdscope.tools.undelete.accident import Accident
from etcdscope.tools.undelete.next_steps import _covering, command_line


def history(story):
    """Each word is a revision: +a,b writes, -a,b deletes, ~a marks for deletion, .5 are 5 others.

    Return the history, and the revision at the word |.
    """
    revision, changes, created, start = 1, [], {}, None
    for word in story.split():
        if word == "|":
            start = revision
        elif word[0] == ".":
            revision += int(word[1:])
        else:
            revision += 1
            for key in map(str.encode, word[1:].split(",")):
                born = created.pop(key) if word[0] == "-" else created.setdefault(key, revision)
                changes.append((word[0], key, revision, born))
    collector = DeletionCollector(1, revision)
    for sign, key, at, born in reversed(changes):
        if sign == "-":
            collector.deleted(key, at)
        else:
            collector.written(key, at, born, 0, WriteMarks(at, sign == "~"))
    return collector.history(), start


def keys(name, first, last=None):
    return [f"{name}{n}" for n in (range(first) if last is None else range(first, last))]


def put(*names):
    return "+" + ",".join(keys(*names))


def bulk(*names):
    return "-" + ",".join(keys(*names))


def slow(*names, between=""):
    return f" {between} ".join(f"-{key}" for key in keys(*names))


NS, SECRET, MAP = "/registry/namespaces/a", "/registry/secrets/a/s", "/registry/configmaps/a/m"
STORIES = {
    "a rotation after a clean-up": "+pw +junk -junk +pw +late | -pw,late",
    "the same, key by key": "+pw +junk -junk +pw +late | -pw -late",
    "a single key": "+pw +junk -junk +pw | -pw",
    "routine long before": f"+x {put('k', 20)} -x .500 | {bulk('k', 20)}",
    "routine afterwards": f"+x {put('k', 20)} | {bulk('k', 20)} .500 -x",
    "slow on a busy cluster": f"+x {put('k', 20)} -x .9000 | {slow('k', 20, between='.300')}",
    "slow, then routine": f"+x,y {put('k', 20)} -x .900 | {slow('k', 20, between='.5')} .900 -y",
    "slow with a pause": f"{put('k', 40)} | {slow('k', 5)} .5000 {slow('k', 5, 40)}",
    "slow while a victim is written": f"{put('k', 30)} | {slow('k', 9)} +k20 {slow('k', 9, 30)}",
    "each is written before it goes": f"{put('k', 9)} +k0 | -k0 "
    + " ".join(f"+{key} -{key}" for key in keys("k", 1, 9)),
    "prefix by prefix": f"{put('a', 30)} {put('b', 20)} | {bulk('a', 30)} .200 {bulk('b', 20)}",
    "a larger clean-up before": f"{put('a', 99)} {put('b', 60)} {bulk('a', 99)} +b1"
    f" | {bulk('b', 60)}",
    "after a repaired one": f"{put('k', 40)} {bulk('k', 40)} {put('k', 40)} | {bulk('k', 5)}",
    "twice the same, slowly": f"{put('k', 9)} {slow('k', 9)} {put('k', 9)} | {slow('k', 9)}",
    "beside a queue": f"{put('k', 20)} "
    + " ".join(f"+{key} -{key}" for key in keys("q", 30))
    + f" +q | -q {slow('k', 20)}",
    "a namespace": f"+{NS},{SECRET},{MAP},{MAP}2 -{MAP}2 +{SECRET}"
    f" | ~{NS} .90 -{MAP} .999 -{SECRET} -{NS}",
    "a namespace that is stuck": f"+{NS},{SECRET},{MAP} | ~{NS} .90 -{MAP} .999 -{SECRET}",
    "a finalizer": f"+{SECRET},{MAP} | ~{SECRET} .500 -{MAP} ~{SECRET} .500 -{SECRET}",
}


@pytest.mark.parametrize("story", STORIES.values(), ids=STORIES)
def test_the_revision_before_the_accident_is_chosen(story):
    found, start = history(story)

    assert Accident.find(found, lambda _: True).chosen.before == start


@pytest.mark.parametrize("seed", range(40))
def test_a_deletion_at_any_pace_is_found_from_its_start(seed):
    chance = random.Random(seed)
    size, pace = chance.randint(10, 80), chance.choice([0, 3, 50, 2000])
    order = chance.sample(keys("k", size), size)
    accident = " ".join(f"-{key} .{chance.randint(pace // 2, pace * 2)}" for key in order)
    found, start = history(f"+x {put('k', size)} -x +{order[-1]} .{pace} | {accident}")

    bursts = find_bursts(found.deletions)

    assert (last_large(bursts).before, [len(one.deletions) for one in bursts]) == (start, [1, size])


def test_a_time_given_by_the_user_separates_two_like_deletions():
    found, start = history(f"{put('a', 9)} {put('b', 9)} {bulk('a', 9)} .99 | {bulk('b', 9)}")

    assert Accident.find(found, lambda _: True, after=start - 50).chosen.before == start
    assert Accident.find(found, lambda _: True, after=found.last).chosen is None


def test_only_the_same_burst_is_named_outside_the_selection():
    found, _ = history("+a1,a2,b1,b2,b3,old -old .99 -b1 -a1 -a2 -b2 -b3 +b3")

    def selects(key):
        return key.startswith(b"a")

    assert [one.key for one in Accident.find(found, selects).outside(selects)] == [b"b1", b"b2"]


def test_many_keys_become_their_directories_in_a_command():
    many = [b"/a/%d/x" % n for n in range(30)]

    assert _covering([*many, b"/b/one"]) == (b"/a/", b"/b/")
    assert _covering(b"%d" % (n + 100) for n in range(30)) == (b"",)
    assert command_line([b"a b;", b"\x1b'"]) == "'a b;' $'\\x1b\\x27'"
