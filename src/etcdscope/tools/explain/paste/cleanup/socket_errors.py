"""Rewrites connection errors of other systems and languages as Go reports them on Linux.

The reference entries match Go's error text, and many also need the address that precedes it. An
error that a pager has truncated is completed first.
"""

import re
from typing import Final

_ADDRESS: Final = r"(?P<host>[\w.\-]{1,253}+)"
_DIAL: Final = r"dial tcp \g<host>:\g<port>: "
_REFUSED, _NO_ROUTE = "connect: connection refused", "connect: no route to host"
_TIMED_OUT, _RESET = "i/o timeout", "connection reset by peer"
_CURL: Final = rf"Failed (?:to )?connect to {_ADDRESS}(?: port |:)(?P<port>\d++)[^:;]{{0,20}}+[:;] "
_POOL: Final = rf"ConnectionPool\(host='{_ADDRESS}', port=(?P<port>\d++)\).{{0,400}}?\] "
_NAME_MISMATCH: Final = r"x509: certificate is valid for other names, not \g<host> "
_UNKNOWN_CA: Final = "x509: certificate signed by unknown authority"
# Each item has a substring used as a prefilter, a pattern, and Go's equivalent. The Windows
# messages are from winerror.h.
_REWRITES: Final = (
    ("ECONNREFUSED", rf"connect ECONNREFUSED {_ADDRESS}:(?P<port>\d+)", _DIAL + _REFUSED),
    ("ECONNREFUSED ::1", r"connect ECONNREFUSED ::1:(\d+)", rf"dial tcp [::1]:\1: {_REFUSED}"),
    ("EHOSTUNREACH", rf"connect EHOSTUNREACH {_ADDRESS}:(?P<port>\d+)", _DIAL + _NO_ROUTE),
    ("ETIMEDOUT", rf"connect ETIMEDOUT {_ADDRESS}:(?P<port>\d+)", _DIAL + _TIMED_OUT),
    ("ECONNRESET", r"\b(read|write) ECONNRESET", rf"\1: {_RESET}"),
    (
        "Connection refused: ",
        rf"Connection refused: (?:no further information: )?[\w.\-]*+/{_ADDRESS}:(?P<port>\d+)",
        _DIAL + _REFUSED,
    ),
    (  # Python's urllib3
        "ConnectionPool(",
        rf"{_POOL}(?:No route to host|Network is unreachable)",
        rf"\g<0> {_DIAL}{_NO_ROUTE}",
    ),
    ("ConnectionPool(", rf"{_POOL}Connection refused", rf"\g<0> {_DIAL}{_REFUSED}"),
    ("connect to ", rf"{_CURL}Connection refused", _DIAL + _REFUSED),
    (  # curl 8 gives no reason, but only a refused connection fails this fast
        "connect to server",
        (
            rf"Failed to connect to {_ADDRESS} port (?P<port>\d+) after \d\d? ms: "
            r"Could(?:n't| not) connect to server"
        ),
        _DIAL + _REFUSED,
    ),
    ("resolve host", rf"Could not resolve host: {_ADDRESS}", r"lookup \g<host>: no such host"),
    (
        "Name resolution",
        rf"Name resolution failed for target (?:dns:/*+)?{_ADDRESS}(?::\d+)?",
        r"lookup \g<host>: no such host",
    ),
    (
        "actively refused",
        (
            r"(?:connectex: )?No connection could be made because the target machine actively"
            r" refused it\.?"
        ),
        _REFUSED,
    ),
    (
        "attempt failed",
        (
            r"(?:connectex: )?A connection attempt failed because the connected party did not"
            r" properly respond[a-z ,]*+\.?"
        ),
        _TIMED_OUT,
    ),
    (
        "forcibly closed",
        r"An existing connection was forcibly closed by the remote host\.?",
        _RESET,
    ),
    (
        "Only one usage",
        r"Only one usage of each socket address \([a-z /]++\) is normally permitted\.?",
        "address already in use",
    ),
    (
        "not valid in its",
        r"The requested address is not valid in its context\.?",
        "cannot assign requested address",
    ),
    (
        "Name or service",
        rf"(?:host='|://){_ADDRESS}.{{0,400}}?Name or service not known",
        r"\g<0> lookup \g<host>: no such host",
    ),
    # TLS in OpenResty, Java, curl, Node, gRPC's C core and rustls.
    (
        "host mismatch",
        rf"https://{_ADDRESS}\S{{0,9}}+ (?:failed: )?certificate host mismatch",
        _NAME_MISMATCH,
    ),
    ("No name matching", rf"No name matching {_ADDRESS} found", _NAME_MISMATCH),
    (
        "no alternative cert",
        rf"no alternative certificate subject name matches target [\w ]++'{_ADDRESS}'",
        _NAME_MISMATCH,
    ),
    ("target host name", rf"does not match target host name '{_ADDRESS}'", _NAME_MISMATCH),
    (
        "certificate purpose",
        "un(?:suitable|supported) certificate purpose",
        "x509: certificate specifies an incompatible key usage",
    ),
    ("in the cert's", rf"(?:Host|IP): {_ADDRESS} is not in the cert's", _NAME_MISMATCH),
    ("not in peer cert", rf"Peer name {_ADDRESS} is not in peer certificate", _NAME_MISMATCH),
    ("not valid for name", rf"certificate not valid for name \\?\"{_ADDRESS}", _NAME_MISMATCH),
    ("UnknownIssuer", "invalid peer certificate: UnknownIssuer", _UNKNOWN_CA),
    ("the first cert", "unable to verify the first certificate", _UNKNOWN_CA),
    ("fatal alert", "Received fatal alert: (bad|unknown)_(certificate|ca)\\b", r"alert \1 \2"),
    ("fatal alert", "Received fatal alert: certificate_required", "alert certificate required"),
    ("SSL/TLS record", "not an SSL/TLS record", "first record does not look like a TLS handshake"),
    # gRPC closed the connection itself, so the interrupted operation is irrelevant.
    (
        "createTransport",
        r"\bErr: .{0,300}?use of closed network connection",
        "Err: operation was canceled",
    ),
    # The v2 etcdctl tries the port of etcd 0.4 as well, where nothing ever listens.
    (":4001: ", r"error #1: dial tcp 127\.0\.0\.1:4001: \w++: connection refused", ""),
    # OpenShift's operators quote the old status before the new one.
    (" changed from ", r'\bchanged from \\?"(?>(?:[^"\\]++|\\.)*)" to (?=")', "changed to "),
    ("key values mismatch", "key values mismatch", "tls: private key does not match public key"),
)

# Go puts the reason at the end of a long line, where `systemctl status` and pagers truncate it.
_REASONS: Final = (
    "certificate has expired or is not yet valid",
    "certificate signed by unknown authority",
    "certificate specifies an incompatible key usage",
    "certificate relies on legacy Common Name field",
    "first record does not look like a TLS handshake",
    "connection refused",
    "connection reset by peer",
    "no route to host",
    "no space left on device",
    "cannot assign requested address",
    "address already in use",
)
# A shorter fragment could be the start of a reason that is not listed.
_MIN_FRAGMENT_CHARS: Final = 12


def _complete_reason(line: str) -> str:
    """Complete the reason at the end of the line, if it is truncated."""
    start, _, end = line.rstrip(">…. ").rpartition(": ")
    candidates = [reason for reason in _REASONS if reason.startswith(end)]
    truncated = (
        start and len(end) >= _MIN_FRAGMENT_CHARS and len(candidates) == 1 and candidates[0] != end
    )
    return f"{start}: {candidates[0]}" if truncated else line


def normalize_socket_errors(line: str) -> str:
    """Return the line as Go on Linux would have written it."""
    line = _complete_reason(line)
    for substring, pattern, replacement in _REWRITES:
        if substring in line:
            line = re.sub(pattern, replacement, line)
    return line
