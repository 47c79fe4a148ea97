"""Clusters from file_sd files, also damaged ones, and renamed clusters."""

import json
from pathlib import Path

import pytest
import yaml

from etcdscope.agent.store.history import History
from etcdscope.agent.store.persisted import PersistedStates
from etcdscope.cli.commands.config import check
from etcdscope.cli.commands.serve_reloading import SettingsLoader
from etcdscope.cli.commands.serve_settings import NO_FLAGS, agent_settings
from etcdscope.cli.configuration.discovery import Discovery, discover
from etcdscope.cli.configuration.file import parse, read
from etcdscope.cli.configuration.inventory import Inventory, load_inventory
from etcdscope.cli.configuration.receiver_settings import NONE_GIVEN
from etcdscope.cli.configuration.renames import identify
from etcdscope.cli.configuration.settings import settings_of
from etcdscope.cli.flags.access import Cluster
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.persisted import PersistedState
from etcdscope.model.timeseries.window import Window

CONFIG, JSON, YAML = Path("etcdscope.toml"), Path("sd/a.json"), Path("sd/b.yml")
DAY_SECONDS = 86_400


@pytest.fixture(autouse=True)
def _directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    JSON.parent.mkdir()
    configure()


def configure(text=""):
    CONFIG.write_text(f"[file-sd.etcd]\nfiles = 'sd/*'\n{text}")


def group(name, port, **labels):
    return {"targets": [f"127.0.0.1:{port}"], "labels": {"cluster": name, **labels}}


def publish(path, *groups):
    dump = json.dumps if path.suffix == ".json" else yaml.dump
    path.write_text(dump([*groups], sort_keys=False))


def scan(before=None, now=1):
    return discover(parse(CONFIG).sources, before or Discovery(), now)


def test_groups_with_one_name_form_a_cluster_with_their_common_labels():
    configure("matchers = 'job!=node'\nlabels.team = 'db'\n[clusters.a]\nlabels.env = 'own'")
    common = {"env": "prod", "tier": "1", "__scheme__": "https"}
    publish(JSON, group("a", 1, zone="x", **common), group("a", 9, job="node"))
    publish(YAML, group("a", 2, zone="y", **common))

    settings, warnings = agent_settings(Cluster(config=CONFIG))

    assert settings.access.endpoints == ("https://127.0.0.1:1", "https://127.0.0.1:2")
    assert (settings.labels, warnings) == ({"team": "db", "env": "own", "tier": "1"}, ())


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_yaml_values_stay_text_and_the_port_can_be_replaced(encoding):
    configure("port = 7")
    YAML.write_text(
        "- labels: &all {country: no, etcd: 3.10}\r\n"
        "- targets: ['[::1]', 127.0.0.1:2381]\r\n  labels: {<<: *all, cluster: 007}",
        encoding,
    )

    assert read(CONFIG).clusters == {
        "007": Cluster(
            endpoints=["127.0.0.1:7", "[::1]:7"], labels={"country": "no", "etcd": "3.10"}
        )
    }


@pytest.mark.parametrize("path", [JSON, YAML])
def test_a_file_that_is_cut_off_anywhere_changes_no_cluster(path):
    publish(path, group("prod", 11, env="prod"), group("test", 22))
    before, text = scan(), path.read_text()

    for length in range(len(text)):
        path.write_text(text[:length])
        after = scan(before)
        assert [(name, one.table()) for name, one in after.clusters.items()] == [
            (name, one.table()) for name, one in before.clusters.items()
        ], text[:length]


@pytest.mark.parametrize("text", [None, "", "# soon\n", "\0" * 99, "- targets: [\n"])
def test_a_damaged_file_keeps_its_clusters_while_other_files_are_followed(text):
    publish(YAML, group("a", 1))
    before = scan()
    YAML.unlink()
    if text is not None:
        YAML.write_text(text)
    publish(JSON, group("b", 2))

    after = scan(scan(before), DAY_SECONDS)

    assert [*after.clusters] == ["a", "b"]
    assert str(YAML) in after.problems[0]


@pytest.mark.parametrize("remove", [publish, Path.unlink])
def test_a_cluster_is_removed_after_the_delay(remove):
    configure("remove-missing = true")
    publish(JSON, group("a", 1))
    before = scan()
    remove(JSON)

    leaving = scan(before, 100)

    assert [[*scan(leaving, now).clusters] for now in (399, 400)] == [["a"], []]


def test_a_moved_file_is_not_missed():
    publish(JSON, group("a", 1))
    before = scan()
    JSON.rename(YAML)

    assert scan(before) == scan()


ALIASES = "- &a0 {a: b}\n" + "".join(f"- &a{n + 1} {{<<: [*a{n}, *a{n}]}}\n" for n in range(40))


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        pytest.param("- targets: [127.0.0.1:1]", "group 1 has no label cluster", id="no name"),
        pytest.param(json.dumps([group("../a", 1)]), "a name is made of", id="path as name"),
        pytest.param("- target: []", "unknown field `target`", id="typo"),
        pytest.param("- " * 100_000, "16 levels", id="deep"),
        pytest.param(ALIASES, "500,000 values", id="aliases"),
        pytest.param(json.dumps([group("b", n) for n in range(65)]), "64 targets", id="wide"),
    ],
)
def test_the_check_fails_on_a_file_that_the_agent_would_skip(text, complaint, capsys):
    publish(JSON, group("a", 1))
    YAML.write_text(text)

    assert check(CONFIG) == 1
    assert complaint in capsys.readouterr().err
    assert agent_settings(Cluster(config=CONFIG))[0].name == "a"


def test_a_command_never_guesses_the_cluster():
    with pytest.raises(SettingsError, match="finds no cluster"):
        settings_of(Cluster(config=CONFIG))
    publish(JSON, group("a", 1))
    with pytest.raises(SettingsError, match="give --cluster"):
        settings_of(Cluster(config=CONFIG))


def test_a_cluster_without_its_password_is_retried_and_stops_no_other(monkeypatch):
    configure("user = 'monitor'\npassword-file = '{cluster}'")
    publish(JSON, group("a", 1), group("b", 2))
    Path("b").write_text("s3cret")
    flags = Cluster(config=CONFIG)
    loader = SettingsLoader(
        flags, NO_FLAGS, NONE_GIVEN, read(CONFIG), agent_settings(flags)[0], True
    )
    monkeypatch.setattr("etcdscope.cli.commands.serve_reloading.RETRY_SECONDS", 0)

    assert [bool(one.error) for one in loader.load().clusters] == [True, False]
    assert loader.outdated()
    Path("a").write_text("s3cret")
    assert not loader.load().problems
    assert not loader.outdated()


def test_a_damaged_inventory_does_not_stop_the_start(tmp_path, capsys):
    (tmp_path / "clusters.json").write_text('{"identities":')

    assert load_inventory(tmp_path) == Inventory()
    assert "is ignored" in capsys.readouterr().err


HERE, THERE = Cluster(endpoints=["127.0.0.1:1"]), Cluster(endpoints=["127.0.0.1:2"])


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        pytest.param([{"b": HERE}, {"c": HERE}], {"c": ("a", "b", "a")}, id="twice"),
        pytest.param([{"b": HERE}, {"a": HERE}], {"a": ("a", "b")}, id="and back"),
        pytest.param([{"b": THERE}], {"b": ("b",)}, id="replaced"),
        pytest.param([{"a": HERE, "b": HERE}], {"a": ("a",), "b": ("b",)}, id="second name"),
        pytest.param([{"b": HERE, "c": HERE}], {"b": ("b",), "c": ("c",)}, id="ambiguous"),
        pytest.param([{"b": Cluster(context="x").over(HERE)}], {"b": ("b",)}, id="other site"),
        pytest.param(
            [{"b": HERE}, {"a": THERE, "b": HERE}], {"a": ("a~2",), "b": ("a",)}, id="name reused"
        ),
    ],
)
def test_a_renamed_cluster_keeps_its_key_and_knows_its_former_names(changes, expected):
    identities = {}
    for clusters in ({"a": HERE}, *changes):
        identities = identify(clusters, identities)

    assert {name: (one.key, *one.former_names) for name, one in identities.items()} == expected


async def test_a_new_cluster_with_an_old_name_does_not_get_the_old_history(tmp_path):
    async with History.open(tmp_path / "data") as history:
        PersistedStates(history, "a", "a").keep(
            Window(persisted=PersistedState(home="c1")), last=True
        )

        assert await PersistedStates(history, "a", "a~2").claim() == ()
        assert await PersistedStates(history, "b", "a").claim() == ("a",)
