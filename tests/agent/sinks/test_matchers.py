import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdscope.agent.sinks.matchers import LabelMatcher, all_match, parse_matchers
from etcdscope.inputs.errors import SettingsError

LABELS = {"cluster": "prod-1", "example.com/team": 'a, "b"', "site": "São Paulo"}


@pytest.mark.parametrize(
    ("text", "matches"),
    [
        ("cluster=prod-1", True),
        ('{ cluster = "prod-1", site != x, }', True),
        ("cluster=prod-1,site=x", False),
        ("site = São Paulo ", True),
        ("cluster=~prod", False),
        (r'cluster=~"prod-\d{1,2}"', True),
        (r"cluster=~prod-\d{1}", True),
        ("cluster!~dev|prod-.*", False),
        (r'"example.com/team"="a, \"b\""', True),
        ("missing=", True),
        ("missing=~.+", False),
    ],
)
def test_matchers_mean_what_they_mean_in_alertmanager(text, matches):
    assert all_match(parse_matchers([text]), LABELS) is matches


@pytest.mark.parametrize(
    "text",
    ["prod", "=a", "a==b", "a='b'", 'a="b', "a=b c=d", 'a="b" c="d"', "a=~(", "severity=page"],
)
def test_a_matcher_that_cannot_be_meant_is_refused(text):
    with pytest.raises(SettingsError):
        parse_matchers([text])


@pytest.mark.exhaustive
@given(st.text(min_size=1), st.text())
def test_a_printed_matcher_is_parsed_as_the_same(name, value):
    matcher = LabelMatcher(f"x{name}", "!=", value)

    assert parse_matchers([str(matcher)]) == (matcher,)
