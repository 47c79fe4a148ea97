"""A load test outlasts its tokens."""

import base64

import pytest

from etcdscope.tools.bench.tokens import renewal_seconds


def jwt(claims):
    return f"head.{base64.urlsafe_b64encode(claims).decode().rstrip('=')}.signature"


@pytest.mark.parametrize(
    ("token", "seconds"),
    [
        (jwt(b'{"exp":1006}'), 2),
        (jwt(b'{"exp": 9000}'), 60),
        (jwt(b'{"exp":900}'), 60),
        (jwt(b"[]"), 60),
        ("simple.17", 60),
        ("", 60),
    ],
)
def test_a_token_is_renewed_well_before_it_expires(token, seconds):
    assert renewal_seconds(token, now=1000) == seconds
