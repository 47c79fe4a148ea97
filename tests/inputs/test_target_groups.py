"""Files of file_sd as people write them."""

import pytest

from etcdscope.inputs.errors import FileContentError
from etcdscope.inputs.target_groups import TargetGroup, parse_target_groups

YAML = "- targets: [a:2379]\n  labels: {Cluster: one}\n"
JSON = '[{"targets": ["a:2379"],\n"labels": {"Cluster": "one"}}]'


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("a.yml", f"---\n{YAML}---\n"),
        ("a.yml", f"{YAML}---\n# the end\n...\n"),
        ("a.yml", "- targets: [a:2379]\n  labels: {<<: {Cluster: two}, Cluster: one}\n"),
        ("a.json", JSON.replace("targets", "Targets").replace("labels", "LABELS")),
    ],
)
def test_what_prometheus_accepts_is_read_like_the_clean_file(path, text):
    assert parse_target_groups(text, path) == [TargetGroup(("a:2379",), {"Cluster": "one"})]


def test_a_value_may_repeat_and_may_equal_a_key():
    text = "- targets: [a, a]\n  labels: {targets: labels, labels: labels}\n" * 2

    assert len(parse_target_groups(text, "a.yml")) == 2


@pytest.mark.parametrize(
    ("path", "text", "cause"),
    [
        ("a.yml", YAML + YAML.replace("-", " "), "line 3 repeats the key targets; .* a dash"),
        ("a.yml", "- labels:\n    env: a\n    'env': b\n", "line 3 repeats the key env"),
        ("a.yml", f"{YAML}---\n{YAML}", "several YAML documents"),
        ("a.yml", "---\n---\n", "it is empty"),
        ("a.json", '[{}, {"targets": [], "Targets": []}]', "group 2 repeats the key targets"),
        ("a.json", '[{"labels": {"env": "a", "env": "b"}}]', "group 1 repeats the key env"),
        ("a.json", f"```json\n{JSON}\n```", "line 1, .*Markdown fence"),
        ("a.json", f"{JSON}\n```", "line 3, .*Markdown fence"),
        ("a.json", f"// etcd\n{JSON}", "line 1, .*remove the comment"),
        ("a.json", JSON.replace(",\n", ", # etcd\n"), "line 1, .*remove the comment"),
        ("a.json", JSON.replace("}}", "},\n}"), "remove the comma"),
        ("a.json", JSON.replace('"]', '",]'), "line 1, .*remove the comma"),
        ("a.json", JSON.replace(" ", "\xa0"), "non-breaking spaces"),
        ("a.json", JSON.replace('"', "'"), "double quotes"),
        ("a.json", YAML, "looks like YAML"),
        ("a.json", '[{"targets": ["http://a:1" "b:1"]}]', "Expecting ',' delimiter"),
    ],
)
def test_a_mistake_is_named(path, text, cause):
    with pytest.raises(FileContentError, match=cause):
        parse_target_groups(text, path)
