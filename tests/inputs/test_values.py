import pytest

from etcdscope.agent.sinks.http import receivers_at
from etcdscope.cli.commands.bench_flags import LoadFlags
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.numbers import parse_rate
from etcdscope.inputs.sizes import size_or_none

URLS = ["http://127.0.0.1:1/a?tags=x,y", "https://127.0.0.1:2/b#c"]


@pytest.mark.parametrize("text", ["1000", "1k", "1 K", "1,000", "1_000", "1 000", "1e3", "1k/s"])
def test_spellings_of_one_rate(text):
    assert LoadFlags(rate=text).options().rate == 1000


@pytest.mark.parametrize("text", ["", "1,5", "0,500", "1m", "100/min", "nan", "9" * 400])
def test_an_ambiguous_rate_is_refused(text):
    with pytest.raises(SettingsError, match="is not a number"):
        parse_rate(text, "--rate")


@pytest.mark.parametrize(
    ("text", "size"),
    [("2,147,483,648", 2**31), (".5Gi", 2**29), ("256 bytes", 256), ("1,500GB", None)],
)
def test_sizes(text, size):
    assert size_or_none(text) == size


@pytest.mark.parametrize("separator", [",", ", ", ";", " "])
def test_urls_in_one_flag_are_split(separator):
    assert [one.url for one in receivers_at("--webhook", [separator.join(URLS)])] == URLS


def test_a_comment_is_no_part_of_a_url(tmp_path):
    (tmp_path / "urls").write_text(f"# chat\n{URLS[0]} # was http://127.0.0.1:3\n{URLS[1]}\n")

    assert [one.url for one in receivers_at("--slack", [], tmp_path / "urls")] == URLS
