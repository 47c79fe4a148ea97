"""People forward answers, and the agent stores events: neither repeats a password of the log."""

import pytest
from tests.tools.explain.paste.test_cases import answer

from etcdscope.clients.etcd.logs.reader import Reader
from etcdscope.model.text.redact import without_passwords

OLD = "2024-01-01 10:00:00.000001 W | pkg/flags: unrecognized environment variable "
NEW = '{"level":"warn","msg":"unrecognized environment variable","environment-variable":"%s"}'
VARIABLE = "ETCD_ROOT_PASSWORD=hunter2"
FULL = " failed: etcdserver: mvcc: database space exceeded"


@pytest.mark.parametrize(
    "text",
    [
        OLD + VARIABLE,
        NEW % VARIABLE,
        NEW % 'ETCD_ROOT_PASSWORD=a b\\"hunter2',
        f"etcdctl --user root:hunter2 put a b{FULL}",
        f"etcdctl --password='my hunter2' put a b{FULL}",
        f"curl -uroot:hunter2 etcd:2379{FULL}",
        f"POST https://root:hunter2@10.0.0.1:2379/v3/kv/put{FULL}",
    ],
)
def test_the_line_is_shown_without_its_password(text: str) -> None:
    found = answer(text + "\n")

    assert "***" in found.lines[0]
    assert "hunter2" not in str(found)


@pytest.mark.parametrize("line", [OLD + VARIABLE, NEW % VARIABLE])
def test_an_event_has_none(line: str) -> None:
    assert "hunter2" not in repr(Reader().read(line, 0.0))


@pytest.mark.parametrize(
    "line", ["--token is required", "https://10.0.0.1:2379/a@b", NEW % "ETCD_ROOT_PASSWORD="]
)
def test_other_words_stay(line: str) -> None:
    assert without_passwords(line) == line


def test_the_token_of_a_login_is_not_shown() -> None:
    line = '{"level":"warn","msg":"invalid auth token","token":"swUCgfAbCdEfGhIj.7"}'

    found = answer(line)

    assert "token=***" in found.lines[0]
    assert "swUC" not in str(found)
