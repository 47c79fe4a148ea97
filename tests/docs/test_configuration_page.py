import re
import tomllib

import pytest
from jsonschema import Draft7Validator
from scripts.configuration_page import PAGE, SCHEMA, page, schema

from etcdscope.cli.commands.config import check
from etcdscope.cli.commands.config_schema import config_schema


def test_the_page_and_the_schema_are_current():
    current = (PAGE.read_text(encoding="utf-8"), SCHEMA.read_text()) == (page(), schema())

    assert current, "run python -m scripts.configuration_page"


@pytest.mark.parametrize("name", ["configuration.md", "fleet.md", "routing.md", "receivers.md"])
def test_the_example_in_the_manual_is_valid(name, tmp_path):
    examples = re.findall(r"```toml\n(.*?)```", PAGE.with_name(name).read_text(), re.DOTALL)

    assert examples
    for example in examples:
        (tmp_path / "example.toml").write_text(example)
        Draft7Validator(config_schema()).validate(tomllib.loads(example))
        assert check(tmp_path / "example.toml", syntax_only=True) == 0


@pytest.mark.parametrize(
    "text",
    [
        "agent.workers = 'many'",
        "agent.data-dir = 1",
        "clusters.a.endpoint = []",
        "clusters.'a/b'.endpoints = []",
        "receivers.a.heartbeat = []",
        "limits.wal-fsync-slow.warn = 1",
    ],
)
def test_the_schema_and_the_command_refuse_the_same_mistakes(text, tmp_path):
    (tmp_path / "wrong.toml").write_text(text)

    assert not Draft7Validator(config_schema()).is_valid(tomllib.loads(text))
    assert check(tmp_path / "wrong.toml", syntax_only=True) == 1
