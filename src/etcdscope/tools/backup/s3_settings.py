"""Reads an ``s3://`` URL and the AWS_* variables."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.urls import without_invisible
from etcdscope.model.text.addresses import split_url

_URL: Final = re.compile(r"s3://([A-Za-z0-9._-]+)(?:/(.*))?", re.IGNORECASE)
# Each of these sets of variables provides credentials.
_CREDENTIALS: Final = (
    ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"),
    ("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"),
    ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
    ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",),
)


@dataclass(frozen=True, slots=True)
class S3Settings:
    """``key``: an object or a prefix. ``endpoint``: empty for AWS itself."""

    bucket: str
    key: str
    endpoint: str
    ca_file: str


def s3_settings(url: str, environ: Mapping[str, str], *, instance_role: bool = False) -> S3Settings:
    """Errors: SettingsError. ``instance_role`` allows asking the instance metadata service."""
    parts = _URL.fullmatch(url)
    if parts is None:
        raise SettingsError("A backup location must be a path or s3://BUCKET/PREFIX.")
    if not instance_role and not any(all(map(environ.get, names)) for names in _CREDENTIALS):
        raise SettingsError(
            "S3 needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add"
            " --s3-instance-role on EC2."
        )
    variables = ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT")
    endpoint = without_invisible(next(filter(None, map(environ.get, variables)), ""))
    if endpoint and not _is_http_url(endpoint):
        raise SettingsError("AWS_ENDPOINT_URL must be a URL such as https://s3.example.com.")
    key = (parts[2] or "").strip("/")
    return S3Settings(parts[1], key, endpoint, environ.get("AWS_CA_BUNDLE", ""))


def _is_http_url(text: str) -> bool:
    url = split_url(text)
    return url.scheme in ("http", "https") and bool(url.hostname) and not re.search(r"[\s@]", text)
