"""Pages of errors and gRPC codes."""

from etcdscope.core.reference import codes, errors
from etcdscope.model.knowledge.grpc_codes import BY_NAME, Code
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.errors import code_called, error_in, error_of, errors_with
from etcdscope.tools.explain.page import ManualPage, entry_page

_FAULT = {
    "server": "server: investigate etcd",
    "client": "client: the cluster is healthy",
    "usual": "none: part of normal traffic",
}
_QUOTED = regex(r"\bcode = (\w+)")
# Maximum number of errors on the page of a code.
_MOST = 12


def clear_error_page(text: str) -> ManualPage | None:
    """Return the page of the error in a text, unless that error is vague."""
    found = error_in(text)
    return known_error_page(found) if found and not errors()[found].vague else None


def error_page(text: str) -> ManualPage | None:
    found = error_in(text)
    return known_error_page(found) if found else None


def code_page(text: str) -> ManualPage | None:
    found = code_called(text)
    return _code(found) if found else None


def quoted_code_page(text: str) -> ManualPage | None:
    """Return the page of the code in a gRPC error: ``code = Unavailable desc = …``."""
    quoted = _QUOTED.search(text)
    return code_page(quoted[1]) if quoted else None


def by_number(text: str) -> ManualPage | None:
    number = parse_uint(text)
    found = error_of(number) if number is not None else None
    return known_error_page(found) if found else None


def known_error_page(text: str) -> ManualPage:
    error = errors()[text]
    code = BY_NAME.get(error.code)
    whose = code.at_fault if code and error.said_by == "etcd" else ""
    before = f"; {error.code_before} in older releases" if error.code_before else ""
    facts = {
        "gRPC code": f"{error.code} ({code.number}){before}" if code else "",
        "HTTP": str(error.http or ""),
        "Returned by": ", ".join(error.methods),
        "Fault": _FAULT.get("usual" if error.normal else whose, ""),
        "etcd": f"since {error.since}" if error.since else "",
        "Also written": "; ".join(error.also),
        "Source": error.source,
    }
    name = f"{error.number} {text}" if error.number else text
    family = "of etcd's v2 API" if error.number else f"of {error.said_by}"
    return entry_page(error, name, "error", family, facts)


def _code(code: Code) -> ManualPage:
    entry, texts = codes()[code.name], errors_with(code.name)
    more = f" and {len(texts) - _MOST} more" if len(texts) > _MOST else ""
    facts = {
        "Number": str(code.number),
        "In metrics": f'grpc_server_handled_total{{grpc_code="{code.metric}"}}',
        "Fault": _FAULT[code.at_fault],
        "Errors": "; ".join(text.removeprefix("etcdserver: ") for text in texts[:_MOST]) + more,
    }
    used_by = ("errors-rising",) if code.at_fault != "usual" else ()
    return entry_page(entry, code.name, "code", "gRPC", facts, causes=(), used_by=used_by)
