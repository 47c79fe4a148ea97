"""Translates how other systems and languages report a failed connection into Go's words on Linux.

All entries know a refused connection by Go's words, and many by the address that stands before.
A reason that a pager has cut is completed.
"""

import re
from typing import Final

_ADDRESS: Final = r"(?P<host>[\w.\-]{1,253}+)"
_DIALLED: Final = r"dial tcp \g<host>:\g<port>: "
_REFUSED, _NO_ROUTE = "connect: connection refused", "connect: no route to host"
_TIMED_OUT, _RESET = "i/o timeout", "connection reset by peer"
_CURL: Final = rf"Failed (?:to )?connect to {_ADDRESS}(?: port |:)(?P<port>\d++)[^:;]{{0,20}}+[:;] "
_OTHER_NAME: Final = r"x509: certificate is valid for other names, not \g<host> "
_OTHER_CA: Final = "x509: certificate signed by unknown authority"
# A piece that the line must have, the pattern, and what Go says. Windows' are from winerror.h.
_WORDINGS: Final = (
    ("ECONNREFUSED", rf"connect ECONNREFUSED {_ADDRESS}:(?P<port>\d+)", _DIALLED + _REFUSED),
    ("ECONNREFUSED ::1", r"connect ECONNREFUSED ::1:(\d+)", rf"dial tcp [::1]:\1: {_REFUSED}"),
    ("EHOSTUNREACH", rf"connect EHOSTUNREACH {_ADDRESS}:(?P<port>\d+)", _DIALLED + _NO_ROUTE),
    ("ETIMEDOUT", rf"connect ETIMEDOUT {_ADDRESS}:(?P<port>\d+)", _DIALLED + _TIMED_OUT),
    ("ECONNRESET", r"\b(read|write) ECONNRESET", rf"\1: {_RESET}"),
    (
        "Connection refused: ",
        rf"Connection refused: (?:no further information: )?[\w.\-]*+/{_ADDRESS}:(?P<port>\d+)",
        _DIALLED + _REFUSED,
    ),
    ("connect to ", rf"{_CURL}Connection refused", _DIALLED + _REFUSED),
    (  # curl 8 names no reason, but only a refusal comes so fast
        "connect to server",
        (
            rf"Failed to connect to {_ADDRESS} port (?P<port>\d+) after \d\d? ms: "
            r"Could(?:n't| not) connect to server"
        ),
        _DIALLED + _REFUSED,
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
        _OTHER_NAME,
    ),
    ("No name matching", rf"No name matching {_ADDRESS} found", _OTHER_NAME),
    (
        "no alternative cert",
        rf"no alternative certificate subject name matches target [\w ]++'{_ADDRESS}'",
        _OTHER_NAME,
    ),
    ("target host name", rf"does not match target host name '{_ADDRESS}'", _OTHER_NAME),
    (
        "certificate purpose",
        "un(?:suitable|supported) certificate purpose",
        "x509: certificate specifies an incompatible key usage",
    ),
    ("in the cert's", rf"(?:Host|IP): {_ADDRESS} is not in the cert's", _OTHER_NAME),
    ("not in peer cert", rf"Peer name {_ADDRESS} is not in peer certificate", _OTHER_NAME),
    ("not valid for name", rf"certificate not valid for name \\?\"{_ADDRESS}", _OTHER_NAME),
    ("UnknownIssuer", "invalid peer certificate: UnknownIssuer", _OTHER_CA),
    ("the first cert", "unable to verify the first certificate", _OTHER_CA),
    ("fatal alert", "Received fatal alert: (bad|unknown)_(certificate|ca)\\b", r"alert \1 \2"),
    ("fatal alert", "Received fatal alert: certificate_required", "alert certificate required"),
    ("SSL/TLS record", "not an SSL/TLS record", "first record does not look like a TLS handshake"),
    # gRPC has closed the connection itself, whatever it was just doing with it.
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

# Go's reasons stand at the end of long lines, where `systemctl status` and pagers cut them.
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
# Fewer letters may begin a reason that is not listed.
_ENOUGH: Final = 12


def _completed(line: str) -> str:
    """Return the line with its whole reason, if it ends within one."""
    start, _, end = line.rstrip(">…. ").rpartition(": ")
    fitting = [reason for reason in _REASONS if reason.startswith(end)]
    cut = start and len(end) >= _ENOUGH and len(fitting) == 1 and fitting[0] != end
    return f"{start}: {fitting[0]}" if cut else line


def translated(line: str) -> str:
    """Return the line as Go on Linux would have written it."""
    line = _completed(line)
    for piece, pattern, words in _WORDINGS:
        if piece in line:
            line = re.sub(pattern, words, line)
    return line
