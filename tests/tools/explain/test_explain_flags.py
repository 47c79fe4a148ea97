"""Pages of the server's flags."""

import pytest

from etcdscope.cli.commands.explain_input import ExplainArguments, parse_arguments
from etcdscope.tools.explain import ManualPage, alike
from etcdscope.tools.explain.answers import answer_text
from etcdscope.tools.explain.flags import flag_page


def answer(text: str) -> ManualPage:
    page = answer_text(text)
    assert page
    return page


@pytest.mark.parametrize(
    "text",
    [
        "--snapshot-count",
        "--snapshot-count 5",
        "- --snapshot-count=5",
        "snapshot-count",
        "snapshot-count: 5",
        "ETCD_SNAPSHOT_COUNT",
        'ETCD_SNAPSHOT_COUNT="5"',
    ],
)
def test_a_flag_is_found_however_it_is_written(text: str) -> None:
    page = answer(text)

    assert (page.name, page.kind) == ("--snapshot-count", "flag")
    assert page.facts["Default"] == "100000, but 10000 since 3.6"


@pytest.mark.parametrize("text", ["name", "metrics", "pre-vote", "ETCD_MOON", "--name is not set"])
def test_a_word_a_term_or_a_sentence_is_no_flag(text: str) -> None:
    assert flag_page(text) is None


def test_flags_that_share_an_entry_have_their_own_defaults() -> None:
    facts = answer("--auto-compaction-mode").facts

    assert facts["Default"] == "periodic"
    assert facts["Goes with"] == "--auto-compaction-retention (default: 0)"


def test_a_new_flag_says_what_to_do_on_an_older_release() -> None:
    page, refusal = answer("--max-learners"), answer("flag provided but not defined: -max-learners")

    assert page.facts["Releases"] == refusal.says
    assert page.runbook[1:] == refusal.runbook


def test_a_removed_flag_points_to_its_successor() -> None:
    assert answer("--experimental-corrupt-check-time").see == ("--corrupt-check-time",)


def test_a_misspelt_flag_gets_a_suggestion() -> None:
    assert alike("--quota-backend-byte")[0] == "--quota-backend-bytes"


def test_log_level_is_etcds_flag_only_without_a_value() -> None:
    assert parse_arguments(["--log-level"]) == ExplainArguments(("--log-level",))
    assert parse_arguments(["--log-level", "debug"]) == ExplainArguments(())
