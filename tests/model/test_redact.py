import pytest

from etcdscope.model.text.redact import masked_url, without_secrets


@pytest.mark.parametrize(
    ("text", "secrets", "shown"),
    [
        pytest.param("denied", ["", ""], "denied", id="no secret is set"),
        pytest.param("Bearer%20s3cr3t-t0ken", ["s3cr3t-t0ken"], "Bearer%20***", id="in a word"),
        pytest.param("bad HUNTER22", ["hunter22"], "bad ***", id="in another case"),
        pytest.param("etcdserver: not etcd", ["etcd"], "etcdserver: not ***", id="short"),
        pytest.param("abcdef-123", ["abcdef", "abcdef-123"], "***", id="one contains another"),
        pytest.param("a.c( abc(", ["a.c("], "*** abc(", id="no pattern"),
    ],
)
def test_known_secrets_are_masked(text, secrets, shown):
    assert without_secrets(text, secrets) == shown


def test_a_password_with_an_at_sign_is_masked_whole():
    assert masked_url("http://user:p@ss@[host") == "***@[host"
