"""The configuration file: as people save it, with mistakes, and when it is reloaded."""

import asyncio
import json
import time
from contextlib import AsyncExitStack
from pathlib import Path
from types import SimpleNamespace

import aiohttp
import pytest
from tests.agent.sinks.fakes import FakeClock
from tests.deadline import until

from etcdscope.agent.sinks.receivers.mail import EmailOptions
from etcdscope.agent.wiring.share import balanced
from etcdscope.app.reloading import ConfigReloader
from etcdscope.app.scraped_settings import settings_of
from etcdscope.app.web import control_of
from etcdscope.cli.commands.config import check
from etcdscope.cli.commands.serve_reloading import SettingsLoader
from etcdscope.cli.commands.serve_settings import NO_FLAGS, agent_settings
from etcdscope.cli.configuration.file import read
from etcdscope.cli.configuration.prometheus import Prometheus
from etcdscope.cli.configuration.receiver_settings import NONE_GIVEN
from etcdscope.cli.flags.access import Cluster
from etcdscope.clients.etcd.settings import Security
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.records import replace
from etcdscope.ui.federation.server import serving_agents
from etcdscope.ui.web.server import serving

TWO = """[clusters.a]
endpoints = [
  "127.0.0.1:1",
]
[clusters.b]
endpoints = ["127.0.0.1:2"]
"""
HOOK = 'webhook = ["http://127.0.0.1:3"]\n'


@pytest.fixture
def path(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    return tmp_path / "etcdscope.toml"


def loaded(path, text, encoding="utf-8", **environ):
    path.write_bytes(text.encode(encoding))
    return agent_settings(Cluster(config=path), environ=environ)[0]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_a_file_and_a_token_saved_on_windows_are_read(path, encoding):
    path.with_name("token").write_bytes("\ufeffs3cret\r\n".encode(encoding))
    text = "[agent]\r\ntoken-file = '~/token'\r\n[clusters.a]\r\nlabels.site = 'Zürich'\r\n"

    settings = loaded(path, "\ufeff" + text, encoding)

    assert (settings.token, settings.labels) == ("s3cret", {"site": "Zürich"})


def test_each_cluster_has_its_own_platform(path):
    text = "[clusters.a]\nendpoints = ['a:1']\nruns-in = 'K3s'\n[clusters.b]\nendpoints = ['b:1']"

    assert [cluster.runs_in for cluster in loaded(path, text).clusters] == ["k3s", ""]


def test_each_cluster_has_its_own_availability_target(path):
    text = f"defaults.availability-target = 99.95\n{TWO}availability-target = '99.9 %'"

    first, second = loaded(path, text).clusters

    assert (first.availability_target, second.availability_target) == (0.9995, 0.999)
    assert first.polls_like(replace(first, availability_target=None))


@pytest.mark.parametrize("target", ["0.9995", "100", "-99", "nan", "'high'", "'99,95'", "'99 s'"])
def test_an_availability_target_must_be_a_percentage(path, target):
    with pytest.raises(SettingsError, match=r"clusters\.b.*such as 99\.95"):
        loaded(path, f"{TWO}availability-target = {target}")


def test_an_empty_string_is_not_set(path):
    agent = "[agent]\ndata-dir = ''\ntoken-file = ''\nwebhook-secret-file = ''\nslack = ['']\n"
    cluster = "[clusters.a]\npassword-file = ''\nkubeconfig = ''\ncert = ''\nbackups = ['']"

    assert loaded(path, agent + cluster) == loaded(path, "[clusters.a]")


def test_the_home_directory_is_expanded_in_paths(path):
    text = "agent.data-dir = '~/data'\n[clusters.a]\nbackups = ['~/b']\nlogs.m1 = '~/m1.log'"

    settings = loaded(path, text)

    paths = [settings.data_dir, *settings.backups, Path(settings.logs[0].location)]
    assert paths == [path.with_name(name) for name in ("data", "b", "m1.log")]


@pytest.mark.parametrize(
    ("text", "line", "complaint"),
    [
        ("usr = 'a'", 7, "in clusters.b: there is no setting usr; user may"),
        ("backups = [\n1,\n]", 7, "in clusters.b.backups[0]: Expected str"),
        ("labels = { etcd = 3.10 }", 7, "in clusters.b.labels: Expected str"),
        ("command-timeout = 'soon'", 7, "in clusters.b.command-timeout:"),
        ("user = 'a'\npassword-file = '~/none'", 8, "in clusters.b.password-file:"),
        ("cacert = '~/none.crt'", 7, "in clusters.b.cacert:"),
        ("[clusters.c]\nendpoints = ['ftp://c']", 8, "in clusters.c.endpoints:"),
        ("[defaults]\ncacert = '~/{cluster}.crt'", 8, "in defaults.cacert, for a:"),
        ("limits.quota-near.warn = 1", 7, "clusters.b.limits.quota-near.warn: there is no such"),
        ("[clusters.c]", 7, "in clusters.c: give endpoints"),
        ("[agent]\n\nslack = ['secret']", 9, "in agent.slack: --slack: this is not a URL"),
        ("[agent]\ntoken-file = '~/none'", 8, "in agent.token-file:"),
        ("[agent]\nlisten = 'nowhere'", 8, "in agent.listen:"),
        ("[agent]\nexternal-url = 'javascript:x'", 8, "in agent.external-url:"),
        ("[[receivers]]\nname = 'x'", 7, "in receivers: write one [receivers.NAME]"),
        ("[receivers.x]", 7, "in receivers.x: it has no destination"),
        ("[receivers.x]\nmatchers = ['a==b']", 8, "in receivers.x.matchers: a==b is not"),
        ("[receivers.x]\npagerduty-key = 'secret'", 8, "in receivers.x.pagerduty-key:"),
        ("[receivers.x]\nemail = ['a@example.com']", 8, "in receivers.x.email: --email also"),
        ("[limits]\nwal-fsync-slow.warning = '80%'", 8, "in limits.wal-fsync-slow.warning:"),
    ],
)
def test_a_mistake_is_reported_with_its_line_and_key(path, text, line, complaint, capsys):
    path.write_text(TWO + text)

    assert check(path) == 1
    printed = capsys.readouterr().err
    assert f"{path}, line {line}: {complaint}" in printed
    assert "secret" not in printed


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("user =\xa0'a'", "non-breaking"),
        ("user = “a”", "quotes"),
        ("```", "fence"),
        ("user: a", "YAML"),
    ],
)
def test_a_syntax_error_from_copying_names_its_cause(path, line, hint):
    with pytest.raises(SettingsError, match=f"line 7.*{hint}"):
        loaded(path, f"{TWO}{line}\n")


def test_matchers_that_leave_somebody_unnotified_are_warnings(path, capsys):
    matchers = "matchers = 'cluster=a, taem!=db, cause=member-dwon'"
    path.write_text(f"{TWO}[receivers.x]\n{HOOK}{matchers}")

    assert check(path, json=True) == 0
    assert json.loads(capsys.readouterr().out)["warnings"] == [
        "receivers.x: no cluster has the label taem.",
        "receivers.x: there is no cause member-dwon.",
        "no receiver gets the incidents of b.",
    ]


def test_a_named_receiver_has_variables_of_its_own(path):
    settings = loaded(
        path,
        "agent.pagerduty-url = 'http://127.0.0.1:1'\n[receivers.db-team]",
        ETCDSCOPE_RECEIVERS_DB_TEAM_PAGERDUTY_KEY="k" * 32,
    )

    (queue,) = (queue for one in settings.receivers for queue in one.queues(FakeClock()))
    assert (queue.name, queue.sink.post.origin) == ("db-team: pagerduty", "http://127.0.0.1:1")


def test_the_mail_login_is_inherited_only_together_with_its_server(path):
    mail = "email = ['a@example.com']\nemail-from = 'b@example.com'\n"
    text = "[agent]\nsmtp = '127.0.0.1:1'\nsmtp-user = 'u'\nsmtp-password = 'p'\n"
    text += f"[receivers.same]\n{mail}[receivers.other]\n{mail}smtp = '127.0.0.1:2'"

    named = loaded(path, text).receivers[-2:]

    mails = [one for receiver in named for one in receiver.options if isinstance(one, EmailOptions)]
    assert [one.smtp_password for one in mails] == ["p", None]


def test_the_write_token_must_not_be_the_one_that_reads(path):
    with pytest.raises(SettingsError, match="must differ"):
        loaded(path, "[agent]\ntoken = 'same'\nwrite-token = 'same'")


def loader(path, text=TWO):
    settings = loaded(path, text)
    return SettingsLoader(Cluster(config=path), NO_FLAGS, NONE_GIVEN, read(path), settings, True)


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("", "is empty"),
        ("[agent]\n", "has no clusters any more"),
        (f"{TWO}[agent]\nworkers = 2", "line 8: in agent.workers: this change needs a restart"),
    ],
)
def test_a_reload_refuses_what_it_cannot_apply(path, text, complaint):
    running = loader(path)
    path.write_text(text)

    with pytest.raises(SettingsError, match=complaint):
        running.load()


def test_only_a_cluster_with_other_connection_settings_is_restarted(path):
    before = loaded(path, TWO).clusters
    text = "[clusters.first]\nendpoints = ['127.0.0.1:9']\n" + TWO.replace(":2", ":3")
    text += f"[clusters.a.labels]\nx = 'y'\n[limits.wal-fsync-slow]\nwarning = 1\n[agent]\n{HOOK}"

    _, *after = loaded(path, text).clusters

    assert [old.polls_like(new) for old, new in zip(before, after, strict=True)] == [True, False]


def test_clusters_stay_with_their_worker_and_new_ones_fill_the_gaps():
    before = balanced("abcd", 2, {})

    assert balanced("xbdy", 2, before) == {"b": 1, "d": 1, "x": 0, "y": 0}


async def test_a_config_map_is_reloaded_and_a_wrong_one_is_refused(path, monkeypatch):
    monkeypatch.setattr("etcdscope.app.reloading.POLL_SECONDS", 0.001)
    applied = []

    def publish(version, text):
        """Swap the link to the directory, as the kubelet does."""
        path.with_name(version).mkdir()
        (path.with_name(version) / "config").write_text(text)
        path.with_name("..data_tmp").symlink_to(version)
        path.with_name("..data_tmp").replace(path.with_name("..data"))

    async def apply(settings):
        applied.append([one.name for one in settings.clusters])

    publish("v1", TWO)
    path.symlink_to("..data/config")
    reloader = ConfigReloader(path, TWO, loader(path))
    async with asyncio.TaskGroup() as group:
        task = group.create_task(reloader.run(apply))
        publish("v2", f"{TWO}oops = 1")
        await until(lambda: not reloader.status.successful)
        publish("v3", TWO.replace(".b]", ".c]"))
        await until(lambda: reloader.status.successful)
        task.cancel()

    assert applied == [["a", "c"]]


@pytest.mark.parametrize("serve", [serving, serving_agents], ids=["one process", "workers"])
async def test_a_rotated_token_stops_working_at_the_reload(path, serve):
    def write_tokens(age):
        for name in ("read", "write"):
            path.with_name(name).write_text(f"{age}-{name}")

    def get(url, token):
        return aiohttp.request("GET", url, headers={"Authorization": f"Bearer {token}"})

    write_tokens("old")
    running = loader(path, "[agent]\ntoken-file = '~/read'\nwrite-token-file = '~/write'")
    reloader = ConfigReloader(path, running.file.text, running)
    statuses = []
    async with AsyncExitStack() as stack:
        control = stack.enter_context(control_of(running.running, None, reloader))
        server = await stack.enter_async_context(
            serve("127.0.0.1:0", "old-read", [], time.time, control=control)
        )
        stream = await stack.enter_async_context(get(f"{server.url}/api/v1/events", "old-read"))
        write_tokens("new")
        await reloader.reload(lambda _: asyncio.sleep(0))
        with pytest.raises(aiohttp.ClientPayloadError):
            await stream.read()
        for token in ("old-read", "old-write", "new-read", "new-write"):
            async with get(f"{server.url}/api/v1/clusters", token) as response:
                statuses.append(response.status)

    assert statuses == [401, 401, 200, 200]


def test_a_reload_does_not_remove_the_token(path):
    running = loader(path, f"{TWO}[agent]\ntoken = 's3cret'")
    path.write_text(TWO)

    with pytest.raises(SettingsError, match="token needs a restart"):
        running.load()


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        (
            "[receivers.x]\nmatchers = [\n" + "'a=~b',\n" * 100_000 + "]",
            "line 2: .*10,000 matchers",
        ),
        ("\n" + "a." * 200_000 + "a = 1", "line 2: .*16 parts"),
        ("[" + "'a' . " * 200_000 + "a]", "16 parts"),
        ("a = {" + '"=".' * 200_000 + "a = 1}", "16 parts"),
    ],
    ids=["matchers", "key", "header", "inline"],
)
def test_oversized_input_is_refused(path, text, complaint):
    with pytest.raises(SettingsError, match=complaint):
        loaded(path, text)


def test_punctuation_in_strings_and_comments_is_not_syntax(path):
    dots = "a." * 20
    text = f'# it\'s [ {dots}\n[clusters.a]\nlabels.x = """\n[{dots} \\"""\n""""\nusr = 1'

    with pytest.raises(SettingsError, match=r"line 6: in clusters\.a: there is no setting usr"):
        loaded(path, text)


def test_single_values_and_numbers_need_no_brackets_or_quotes(path):
    typed = "agent.slack = 'http://127.0.0.1:3'\n[clusters.a]\nendpoints = '127.0.0.1:1'\n"
    exact = "agent.slack = ['http://127.0.0.1:3']\n[clusters.a]\nendpoints = ['127.0.0.1:1']\n"

    assert loaded(path, typed + "labels = { tier = 1, pci = true }") == loaded(
        path, exact + "labels = { tier = '1', pci = 'true' }"
    )


@pytest.mark.parametrize(
    ("cause", "name", "text", "value"),
    [
        ("quota-near", "warning", "70 %", 0.7),
        ("wal-fsync-slow", "warning", "200ms", 0.2),
        ("backup-stale", "hours", "2 days", 48),
        ("disk-full", "warning_bytes", "2GiB", 2**31),
        ("apply-lag", "warning", "2,000", 2000),
    ],
)
def test_a_threshold_may_have_its_unit(path, cause, name, text, value):
    assert loaded(path, f"limits.{cause}.{name} = '{text}'").limits[cause][name] == value


@pytest.mark.parametrize(
    ("own", "login"),
    [
        ("", ("monitor", "of b")),
        ("password = 'own'", ("monitor", "own")),
        ("user = 'root:own'", ("root", "own")),
        ("user = ''", ("", "")),
        ("auth-jwt-token = 'jwt'", ("", "")),
    ],
)
def test_a_cluster_inherits_the_default_login_unless_it_has_another(path, own, login):
    for name in "ab":
        path.with_name(name).write_text(f"of {name}")
    defaults = "[defaults]\nuser = 'monitor'\npassword-file = '~/{cluster}'\n"

    securities = [one.access.security for one in loaded(path, defaults + TWO + own).clusters]

    assert [(one.user, one.password) for one in securities] == [("monitor", "of a"), login]


LAYERS = f"""defaults.labels = {{ env = 'prod', team = 'db' }}
limits.quota-near = {{ warning = 0.7, critical = 0.9 }}
{TWO}labels.env = 'test'
limits.quota-near.warning = 0.5
"""


def test_labels_and_thresholds_are_overridden_one_by_one(path):
    a, b = loaded(path, LAYERS).clusters

    assert (a.labels, b.labels) == ({"env": "prod", "team": "db"}, {"env": "test", "team": "db"})
    assert a.limits["quota-near"].values == {"warning": 0.7, "critical": 0.9}
    assert b.limits["quota-near"].values == {"warning": 0.5, "critical": 0.9}


@pytest.mark.parametrize(("name", "warning"), [("b", 0.5), ("unlisted", 0.7)])
def test_a_cluster_from_prometheus_gets_its_own_thresholds(path, name, warning):
    _, b = loaded(path, LAYERS).clusters
    source = Prometheus(prometheus="http://127.0.0.1:3").settings(Security(), read(path))

    scraped = settings_of(SimpleNamespace(name=name, targets=()), replace(b, prometheus=source))

    assert (scraped.limits["quota-near"]["warning"], scraped.labels["team"]) == (warning, "db")
