"""The files of the web page, read once at the start. They contain no cluster data."""

import mimetypes
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Final

from aiohttp import web
from aiohttp.typedefs import Handler

from etcdscope.output.document.html_file import TOKENS
from etcdscope.ui.web.answers import REVALIDATE, accepts_gzip, etag_of, gzipped, matches_etag

PAGE: Final = Path(__file__).parent / "page"
INDEX: Final = "index.html"
# Only files from this server and nothing inline: text from a cluster (member names, keys, log
# lines) can never run as a script.
CONTENT_SECURITY_POLICY: Final = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:;"
    " font-src 'self'; connect-src 'self'; manifest-src 'self'; base-uri 'none';"
    " form-action 'none'; frame-ancestors 'none'"
)
_MEDIA_TYPES: Final = {
    ".js": "text/javascript",
    ".mjs": "text/javascript",
    ".css": "text/css",
    ".html": "text/html",
    ".svg": "image/svg+xml",
    ".json": "application/json",
    ".webmanifest": "application/manifest+json",
    ".woff2": "font/woff2",
    ".txt": "text/plain",
    ".md": "text/plain",
}
_COMPRESSIBLE_TYPES: Final = ("text/", "image/svg", "application/json", "application/manifest")


@dataclass(frozen=True, slots=True)
class Asset:
    """One file. ``compressed``: compressed body, empty if that is not smaller."""

    body: bytes
    compressed: bytes
    type: str
    etag: str


@cache
def read() -> Mapping[str, Asset]:
    """Return the files by relative path. Nothing else is served."""
    return {**files_below(PAGE), "styles/tokens.css": _asset(TOKENS)}


def files_below(directory: Path) -> dict[str, Asset]:
    return {
        str(path.relative_to(directory)): _asset(path)
        for path in sorted(directory.rglob("*"))
        if path.is_file() and not path.name.startswith(".")
    }


def _asset(path: Path) -> Asset:
    body = path.read_bytes()
    media_type = (
        _MEDIA_TYPES.get(path.suffix)
        or mimetypes.guess_type(path.name)[0]
        or "application/octet-stream"
    )
    compressed = gzipped(body, 9) if media_type.startswith(_COMPRESSIBLE_TYPES) else b""
    return Asset(
        body, compressed if len(compressed) < len(body) else b"", media_type, etag_of(body)
    )


def index_handler(assets: Mapping[str, Asset]) -> Handler:
    async def handler(request: web.Request) -> web.Response:
        return _response(request, assets.get(INDEX))

    return handler


def file_handler(assets: Mapping[str, Asset]) -> Handler:
    async def handler(request: web.Request) -> web.Response:
        return _response(request, assets.get(request.match_info["path"]))

    return handler


def _response(request: web.Request, asset: Asset | None) -> web.Response:
    if asset is None:
        raise web.HTTPNotFound(text="File not found.\n")
    headers = {
        "ETag": asset.etag,
        "Cache-Control": REVALIDATE,
        "Vary": "Accept-Encoding",
        "Content-Security-Policy": CONTENT_SECURITY_POLICY,
    }
    if matches_etag(request, asset.etag):
        return web.Response(status=304, headers=headers)
    body = asset.body
    if asset.compressed and accepts_gzip(request):
        body, headers["Content-Encoding"] = asset.compressed, "gzip"
    charset = "utf-8" if asset.type.startswith(("text/", "image/svg")) else None
    return web.Response(body=body, content_type=asset.type, charset=charset, headers=headers)
