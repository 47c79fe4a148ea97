"""Settings that people paste beside an error: addresses that cannot work, and those that can."""

import pytest
from tests.tools.explain.paste.test_cases import answer

NO_ANSWER = "\nError: context deadline exceeded\n"
SOUND = {
    "listen-peer-urls": "https://10.0.0.1:2380",
    "listen-client-urls": "https://127.0.0.1:2379,https://10.0.0.1:2379",
    "advertise-client-urls": "https://10.0.0.1:2379",
    "initial-advertise-peer-urls": "https://10.0.0.1:2380",
    "initial-cluster": "m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380",
    "initial-cluster-state": "new",
}
FORMS = {
    "a command": "  --{name} {value} \\",
    "a manifest": "    - --{name}={value}",
    "variables": 'ETCD_{variable}="{value}"',
    "compose": "      ETCD_{variable}: {value}",
    "a file of etcd": "{name}: '{value}'",
}
OTHERS = "m1=https://10.0.0.1:2380,m2="
FLAWS = {
    "setting-has-mistyped-address": {"initial-cluster": f"{OTHERS}https://10.0.10.0.0.2:2380"},
    "setting-listens-on-itself": {"listen-client-urls": "https://localhost:2379"},
    "setting-lists-a-local-peer": {"initial-cluster": f"{OTHERS}https://0.0.0.0:2380"},
    "setting-names-client-port-for-peers": {"initial-cluster": f"{OTHERS}https://10.0.0.2:2379"},
    "setting-schemes-differ": {"listen-peer-urls": "http://10.0.0.1:2380"},
    "setting-not-in-own-list": {"initial-advertise-peer-urls": "https://10.0.0.9:2380"},
}
ON_ONE_HOST = {
    "listen-peer-urls": "https://127.0.0.1:2380",
    "initial-advertise-peer-urls": "https://127.0.0.1:2380",
    "initial-cluster": "m1=https://127.0.0.1:2380,m2=https://127.0.0.1:22380",
}
NO_FLAWS = {
    "sound": {},
    "all interfaces": {"listen-peer-urls": "https://0.0.0.0:2380"},
    "a variable": {"initial-advertise-peer-urls": "https://${IP}:2380"},
    "a name": {"initial-advertise-peer-urls": "https://m1.example:2380"},
    "a blanked address": {"initial-cluster": f"{OTHERS}https://10.xx.xx.2:2380"},
    "a mapped port": {"advertise-client-urls": "https://10.0.0.1:12379"},
    "plain text on loopback": {"listen-client-urls": "http://127.0.0.1:2379,https://10.0.0.1:2379"},
    "members on one host": ON_ONE_HOST,
}


def written(changes: dict[str, str], form: str = FORMS["a command"]) -> str:
    lines = (
        form.format(name=name, variable=name.upper().replace("-", "_"), value=value)
        for name, value in (SOUND | changes).items()
    )
    return "\n".join(("etcd", *lines, ""))


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("name", FLAWS)
def test_a_flaw_comes_before_its_symptom_in_every_form(name: str, form: str) -> None:
    assert answer(written(FLAWS[name], FORMS[form]) + NO_ANSWER).name == name


@pytest.mark.parametrize("case", NO_FLAWS)
def test_settings_that_can_work_are_not_blamed(case: str) -> None:
    assert answer(written(NO_FLAWS[case]) + NO_ANSWER).name == "context deadline exceeded"


def test_the_settings_of_two_members_are_not_mixed() -> None:
    assert "setting" not in answer(written({}) + written(ON_ONE_HOST) + NO_ANSWER).name


def test_a_comment_is_no_setting() -> None:
    text = written({}) + '#ETCD_INITIAL_CLUSTER="a=http://localhost:2380,b=http://10.0.0.2:2380"'

    assert "setting" not in answer(text + NO_ANSWER).name


def test_a_reason_in_the_log_comes_before_a_flaw() -> None:
    panic = "panic: freepages: failed to get all reachable pages"

    assert answer(written(FLAWS["setting-schemes-differ"]) + panic).name == "database-file-damaged"


@pytest.mark.parametrize(("host", "blamed"), [("127.0.0.1", True), ("0.0.0.0", False)])
def test_a_published_port_does_not_lead_to_the_loopback(host: str, blamed: bool) -> None:
    text = f"docker run -p 2379:2379 etcd --listen-client-urls http://{host}:2379{NO_ANSWER}"

    assert (answer(text).name == "container-listens-on-itself") == blamed


def test_a_public_address_is_suspected_only_if_etcd_exits() -> None:
    text = "ExecStart=/bin/etcd --listen-peer-urls https://47.0.0.1:2380"

    assert answer(f"{text} (code=exited, status=1/FAILURE)").name.endswith("public-address")
    assert answer(text + NO_ANSWER).name == "context deadline exceeded"
