"""The flags that a suggested command repeats."""

import pytest

from etcdscope.cli.commands.undelete import _flag_words


@pytest.mark.parametrize("password", ["hunter2", "hunter2,hunter2", "hunter2@hunter2"])
def test_the_password_in_a_url_is_masked(password):
    words = _flag_words({"metrics_url": [f"https://user:{password}@{{host}}:2381"]})

    assert list(words) == ["--metrics-url=***@{host}:2381"]


def test_a_list_of_endpoints_stays_as_it_is():
    urls = "https://a:2379,https://b:2379"

    assert list(_flag_words({"endpoints": urls})) == [f"--endpoints={urls}"]
