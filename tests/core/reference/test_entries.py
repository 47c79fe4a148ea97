"""Every entry of every TOML file: what is wrong with one is said with its file and its name."""

import re
import tomllib
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest
import re2

from etcdscope.clients.etcd.logs.messages import expand_placeholders, matches_template
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.facts.refusals import ERRORS_BY_CODE_AND_METHOD, MEMBER_FAULT_ERRORS
from etcdscope.core.reference import (
    KINDS,
    codes,
    errors,
    messages,
    metrics,
    places,
    situations,
    steps,
)
from etcdscope.core.reference.entries import (
    AlertEntry,
    Entry,
    ErrorEntry,
    FlagEntry,
    MessageEntry,
    MetricEntry,
    OwnSteps,
    TermEntry,
)
from etcdscope.core.reference.tables import TABLES, built_table, files, parsed
from etcdscope.core.runbooks.advice import advise
from etcdscope.model.knowledge.grpc_codes import BY_NAME, CODES
from etcdscope.model.values import logs
from etcdscope.tools.explain import explain

CAUSES = {detector.id for detector in DETECTORS}
STEPS = msgspec.json.decode(built_table("steps"), type=dict[str, OwnSteps])
REMOVES = re.compile(r"member remove|remove-member|delete node")
CONDITION = re.compile(r"\b(?:[Ii]f|[Bb]e sure|same host)\b")
FILES = [pytest.param(t, f, id=f"{t}/{f.stem}") for t in KINDS for f in files(t)]


def complaints(table: str, raw: dict[str, Any]) -> Iterator[str]:
    """Yield what is wrong with one entry, in words for its author."""
    try:
        entry = msgspec.convert(raw, KINDS[table])
    except msgspec.ValidationError as error:
        yield str(error)
        return
    if not isinstance(entry, Entry):  # a rule; promtool judges it
        return
    if not entry.means.endswith("."):
        yield "'means' is a whole sentence and ends with a full stop"
    yield from (f"no cause is called {one!r}" for one in entry.causes if one not in CAUSES)
    for step in entry.steps:
        try:
            steps([step])
        except ValueError:
            yield f"steps.toml has no {step.rpartition('@')[2]!r}, and it is no procedure"
    yield from _of_kind(entry)


def _of_kind(entry: Entry) -> Iterator[str]:
    if isinstance(entry, ErrorEntry):
        from_grpc = entry.number is None and entry.said_by == "etcd"
        if entry.code not in BY_NAME and (entry.code or from_grpc):
            yield f"gRPC has no code {entry.code!r}"
        if not entry.steps:
            yield "an error needs 'steps'"
    elif isinstance(entry, MessageEntry):
        yield from _of_message(entry)
    elif isinstance(entry, MetricEntry):
        gone = [one for one in entry.replaced_by if one not in metrics()]
        yield from (f"'replaced_by': no metric is called {one!r}" for one in gone)
    elif isinstance(entry, AlertEntry):
        if not entry.causes or not entry.steps:
            yield "an alert needs 'causes' and 'steps'"
    elif isinstance(entry, TermEntry | FlagEntry):
        yield from (f"'see': nothing explains {one!r}" for one in entry.see if not explain(one))


def _of_message(entry: MessageEntry) -> Iterator[str]:
    if not entry.messages and not entry.patterns:
        yield "a message needs 'messages' or 'patterns'"
    if entry.kind and entry.kind not in messages():
        yield f"no entry is called {entry.kind!r}, which 'kind' names"
    for pattern in entry.patterns:
        try:
            re2.compile(expand_placeholders(pattern))
        except re2.error as error:
            yield f"the pattern {pattern!r} does not compile: {error}"


@pytest.mark.parametrize(("table", "file"), FILES)
def test_entries_are_right(table: str, file: Path) -> None:
    wrong = [
        f"{file.parent.name}/{file.name} [{name}]: {complaint}"
        for name, raw in parsed(file).items()
        for complaint in complaints(table, raw)
    ]

    assert not wrong, "\n".join(wrong)


@pytest.mark.parametrize(
    ("table", "entry", "complaint"),
    [
        ("terms", 'meens = "A word."', "unknown field `meens`"),
        ("terms", 'is_not = "a word"', "missing required field `means`"),
        ("terms", 'means = "A word"', "full stop"),
        ("situations", 'means = "Words."', "missing required field `cause`"),
        ("situations", 'means = "Words."\ncause = ""', "$.cause"),
        (
            "terms",
            'means = "A word."\ncauses = ["member-dwon"]',
            "no cause is called 'member-dwon'",
        ),
        ("terms", 'means = "A word."\nsteps = ["@membres"]', "steps.toml has no 'membres'"),
        ("terms", 'means = "A word."\nsee = ["quorm"]', "nothing explains 'quorm'"),
        ("errors", 'means = "No."\ncode = "NO"\nsteps = ["Wait."]', "gRPC has no code 'NO'"),
        ("errors", 'means = "No."\ncode = "UNKNOWN"', "needs 'steps'"),
        ("alerts", 'means = "No."\nrules = "a"\nfires = "b"', "needs 'causes' and 'steps'"),
        (
            "metrics",
            'means = "No."\ntype = "gauge"\nreplaced_by = ["etcd_db"]',
            "no metric is called 'etcd_db'",
        ),
        ("messages", 'means = "Words."', "needs 'messages' or 'patterns'"),
        ("messages", "means = 'Words.'\npatterns = ['a(b']", "'a(b' does not compile"),
        ("messages", 'means = "Words."\nmessages = ["a"]\nkind = "b"', "no entry is called 'b'"),
        ("messages", 'means = "Words."\nmessages = ["a"]\nlevel = "loud"', "level"),
    ],
)
def test_a_wrong_entry_is_complained_about(table: str, entry: str, complaint: str) -> None:
    (told,) = complaints(table, tomllib.loads(entry))

    assert complaint in told


def test_a_file_that_is_no_toml_is_named(tmp_path: Path) -> None:
    file = tmp_path / "users.toml"
    file.write_text("[one]\nmeans = no quotes\n")

    with pytest.raises(ValueError, match=r"users\.toml: .*line 2"):
        parsed(file)


@pytest.mark.parametrize("table", TABLES)
def test_no_two_files_have_the_same_entry(table: str) -> None:
    often = Counter(name for file in files(table) for name in parsed(file))

    assert [name for name, count in often.items() if count > 1] == []


def test_no_message_stands_in_two_entries_that_ask_for_the_same_fields() -> None:
    often = Counter(
        (text, *sorted(entry.where.items()))
        for entry in messages().values()
        for text in (*entry.messages, *entry.patterns)
    )

    assert [text for text, count in often.items() if count > 1] == []


def written_steps() -> Iterator[str]:
    """Yield the steps of all entries as they are written."""
    for table in KINDS:
        for file in files(table):
            for entry in parsed(file).values():
                for field in ("steps", "several", "alone"):
                    yield from entry.get(field, ())
                for variant in entry.get("when", ()):
                    yield from (*variant.get("first", ()), *variant.get("steps", ()))


def test_every_shared_step_is_used() -> None:
    groups = [*STEPS.values(), *(own for one in places().values() for own in one.replaces.values())]
    inner = (one for group in groups for one in ((group,) if isinstance(group, str) else group))

    assert set(STEPS) - {step[1:] for step in (*written_steps(), *inner)} == set()


def test_a_place_replaces_only_single_steps() -> None:
    """A page that is fitted afterwards finds them by their text."""
    assert all(isinstance(STEPS[name], str) for one in places().values() for name in one.replaces)


def test_no_step_removes_a_member_without_a_condition() -> None:
    every = [*steps((*written_steps(), *(f"@{name}" for name in STEPS)))]
    for place in places().values():
        every += steps([f"@{name}" for name in place.replaces], place.replaces)
    removals = [one.say for one in advise(every) if REMOVES.search(one.run)]

    assert len(removals) > 10
    assert [say for say in removals if not CONDITION.search(say)] == []


def test_every_condition_is_marked_as_a_branch():
    every = steps((*written_steps(), *(f"@{name}" for name in STEPS)))
    conditions = [s for s in every if re.fullmatch("(If|Only if) .*:", s.say) and not s.run]

    assert len(conditions) > 50
    assert [step.say for step in conditions if not step.branch] == []


def test_explain_finds_the_cause_of_every_situation() -> None:
    causes = {entry.cause for entry in situations().values()}

    assert causes <= {*CAUSES, *situations(), *messages(), *errors()}
    for cause in causes:
        page = explain(cause)
        assert page, cause
        # The page of a message is named after its text.
        assert page.name == cause or page.says == messages()[cause].means, cause


def test_a_situation_that_is_the_cause_of_another_is_its_own_cause() -> None:
    cause_of = {name: entry.cause for name, entry in situations().items()}

    assert [name for name, cause in cause_of.items() if cause_of.get(cause, cause) != cause] == []


def test_a_situation_has_a_name_of_its_own_and_patterns_that_compile() -> None:
    assert not situations().keys() & (messages().keys() | CAUSES)
    for entry in situations().values():
        for pattern in (*entry.lines, *entry.also, *entry.unless, *entry.over, *entry.skips):
            re2.compile(pattern)


def test_every_kind_that_detectors_ask_for_is_an_entry() -> None:
    asked = {v for n, v in vars(logs).items() if n.isupper() and isinstance(v, str)}

    assert asked - {logs.SKIPPED, logs.UNKNOWN} <= set(messages())


def test_every_code_has_its_text() -> None:
    assert list(codes()) == [code.name for code in CODES]
    assert [code.number for code in CODES] == list(range(17))


def test_detectors_know_the_errors_as_they_stand_here() -> None:
    """They are pure and read no files, so refusals.py repeats the texts that it needs."""
    own, by_method = set(), dict[tuple[str, str], set[str]]()
    for text, error in errors().items():
        code = BY_NAME.get(error.code)
        if code and code.at_fault == "server" and text.startswith(("etcdserver: ", "raft: ")):
            own.add(text)
        for method in error.methods if code and code.at_fault == "client" else ():
            by_method.setdefault((error.code, method), set()).add(text.removeprefix("etcdserver: "))

    assert set(MEMBER_FAULT_ERRORS) == own - {
        "etcdserver: unknown method"
    }  # v2's, which no source calls
    assert {key: set(texts) for key, texts in ERRORS_BY_CODE_AND_METHOD.items()} == {
        key: texts
        for key, texts in by_method.items()
        if len(texts) <= 5  # more say nothing
    }


def test_a_message_with_values_matches_whole_lines_only() -> None:
    message = "failed to %s %q on %s (%v)"

    assert matches_template(message, 'failed to read "x" on m1 (EOF)')
    assert not matches_template(message, 'etcd failed to read "x" on m1 (EOF)')
    assert not matches_template(message, "failed to ")
    assert matches_template("80% of file descriptors", "80% of file descriptors")
