"""Conditions that a pattern cannot express. ``check`` in reference/situations/ selects one.

Each check receives the pasted text. It returns the values for the situation's message if it
matches, and None otherwise.

A situation is a known problem that is described in ``core/reference/situations/``. A line's age is
the number of seconds from its timestamp to the end of the log.
"""

from collections.abc import Callable, Mapping
from typing import Final

from etcdscope.clients.etcd.logs.messages import recognise
from etcdscope.clients.etcd.logs.quantities import parse_go_duration
from etcdscope.core.reference import flags
from etcdscope.model.knowledge.version import DEFAULT_QUOTA_BYTES
from etcdscope.model.text.formatting import count, etcdctl_size, join_with_and, share
from etcdscope.model.text.regex import regex
from etcdscope.model.values.logs import ERROR_LEVELS, FATAL_LEVELS
from etcdscope.tools.explain.paste.matching import attribution, metrics, peers, settings, starts
from etcdscope.tools.explain.paste.matching.transients import is_jitter
from etcdscope.tools.explain.paste.reading.evidence import PastedText

Check = Callable[[PastedText], Mapping[str, str] | None]

# If more than this is in use, defragmentation frees almost nothing.
_LIVE_DATA_RATIO: Final = 0.8
_NEAR_QUOTA_RATIO, _QUOTA_OVERSHOOT_RATIO = 0.9, 1.02
_SNAPSHOT_SENT: Final = regex(
    r"^(?:sent merged snapshot|database snapshot(?= \[.{0,80}\] sent out))"
    r"(?:.{0,80}? to[=:] ?(\w+))?"
)
_SNAPSHOT_DONE: Final = regex(
    rf"{_SNAPSHOT_SENT.pattern}|^applied snapshot|^finished applying incoming"
)
_K3S_SPACE: Final = regex(r"datastore using (\d+) of (\d{1,19}) bytes")
_IN_USE: Final = regex(r"current-db-size-in-use-bytes=(\d{1,19})")
_SIZE: Final = regex(r"current-db-size-bytes=(\d{1,19})")
_UNREACHABLE: Final = regex(
    r"dial tcp (?!127\.|\[::1)(\S+:2379): "
    r"(?:connect: )?(?:no route to host|connection refused|i/o timeout)"
)
_SHUTDOWN: Final = regex(r"shutting down|^closing etcd server|^stopp(?:ing|ed) (?:remote )?peer")
_SIGNALLED: Final = regex(r"^received .{0,20}signal")
_UNHEALTHY: Final = regex(r"^/health error|^serving /health false|^Health check error")
_IMMEDIATE_SECONDS: Final = 3.0
_GATEWAY_DIALS: Final = regex(r"grpc:(?: addrConn|$)")
_SHUTDOWN_HANG_SECONDS: Final = 30.0  # the kubelet's default grace period
_RANCHER: Final = regex(r"k3s|rke2")
_REPEAT_COUNT: Final = 3
_TEST_FAILED: Final = regex(r"^Failed to test (?:data store|etcd) connection")
# k3s and its embedded etcd each log the same defragmentation.
_DEFRAGMENTS: Final = (regex(r"^Defragmenting etcd database"), regex(r"^starting defragment"))
_QUOTA: Final = regex(r"quota-(?:size-|backend-)?bytes=(\d{1,19})")
_SLOW_REQUEST: Final = regex(
    r"took too long|^request stats|for read index|\(duration: [\d.]+s\)| duration=[3-9]\d\d\.\d+ms"
)
_UNDER_200_MS: Final = regex(r"took too long (?:took=|\()1\d\d(?:\.\d+)?ms")
_OVER_ONE_SECOND: Final = regex(r"took too long (?:took=|\()(?:\d++m)?[\d.]++s")
_DEFRAGMENTED: Final = regex(r"finished defragmenting |defragmented ")
_WRITES_NO_KEY: Final = regex(r"read-only|authenticate:<")
_ADDING_MEMBER: Final = regex(r"Adding member ([^\s=]++)=(\S++) to etcd cluster \[(.*)\]")
_DIALLED: Final = regex(r"failed to connect to \{(?:https://)?([\w.\-]++):\d")
_VALID_FOR: Final = regex(r"certificate is valid for (.{1,1000}?), not ([\w.\-]++)")
_RARE_INTERVAL_SECONDS: Final = 600.0  # the mean interval between events that count as rare
_REVISION_TOO_LARGE: Final = regex(r"Too large resource version: (\d{1,19}),\s+current: (\d{1,19})")
_FUTURE_COMPACTION: Final = regex(r"compaction:<revision:\d+.{0,200}?is a future revision")
_VERSION_READ: Final = regex(r'kubectl (.{1,200}+)\n *+resourceVersion: "(\d{1,19})"')
_UNDEFINED_FLAG: Final = regex(r"flag provided but not defined: -([\w\-]++)")


def _k3s_or_rke2(paste: PastedText) -> Mapping[str, str] | None:
    """Match if a raw line names k3s or RKE2. Only its prefix or caller identifies the program."""
    return {} if any(_RANCHER.search(line.raw) for line in paste.lines) else None


def _live_data(paste: PastedText) -> Mapping[str, str] | None:
    """Match if nearly all of a database that has reached its quota is in use."""
    text = "\n".join(line.full_text for line in paste.lines)
    used = [int(found) for found in _IN_USE.findall(text)]
    file_sizes = [int(found) for found in _SIZE.findall(text)]
    quota = [int(found) for found in _QUOTA.findall(text)]
    if k3s := _K3S_SPACE.findall(text):  # the size of the file, or what is in use
        quota.append(int(k3s[-1][1]))
    reached = quota[-1] if quota else max(file_sizes, default=0)  # the size that raised the alarm
    if not used or used[-1] < _LIVE_DATA_RATIO * reached:
        return None
    return {"used": etcdctl_size(used[-1]), "quota": etcdctl_size(quota[-1])} if quota else {}


def _logged_nearly_full(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the last size is close to the quota. A far larger one shows that it was raised."""
    sizes, quotas = (
        [int(found) for line in paste.lines for found in pattern.findall(line.full_text)]
        for pattern in (_SIZE, _QUOTA)
    )
    newest = _SIZE.findall(" ".join(line.full_text for line in paste.newest(_SIZE)))
    last, quota = [0, *sizes, *map(int, newest)][-1], [0, *quotas][-1]
    if quota:
        return (
            {"share": share(last, quota), "quota": etcdctl_size(quota)}
            if last > _NEAR_QUOTA_RATIO * quota
            else None
        )
    near = (
        last > _NEAR_QUOTA_RATIO * DEFAULT_QUOTA_BYTES
        and max([last, *sizes]) < _QUOTA_OVERSHOOT_RATIO * DEFAULT_QUOTA_BYTES
    )
    return {"default": "2 GiB"} if near else None


def _many_snapshots(paste: PastedText) -> Mapping[str, str] | None:
    """Match if snapshots were sent frequently, and more often than joining members need."""
    done = [line for line in paste.lines if _SNAPSHOT_DONE.match(line.full_text)]
    sent = paste.count_lines(_SNAPSHOT_SENT)
    times = max(sent, paste.count_lines(_SNAPSHOT_DONE) - sent)  # both sides may log it
    receivers = {peer for line in done for peer in _SNAPSHOT_SENT.findall(line.full_text)}
    frequent = (
        times >= max(len(receivers), 2) * _REPEAT_COUNT
        and paste.age(done[0]) < times * _RARE_INTERVAL_SECONDS
    )
    return {"times": count(times)} if frequent else None


def _silent_restarts(paste: PastedText) -> Mapping[str, str] | None:
    """Match if one member restarted several times without logging why it exited."""
    restarts = paste.count_lines(starts.RESTARTS)
    members = {member for line in paste.lines for member in starts.RESTARTS.findall(line.full_text)}
    logged_exit = paste.count_lines(_SHUTDOWN) or any(
        line.parsed.level in FATAL_LEVELS for line in paste.lines
    )
    embedded = _k3s_or_rke2(paste) is not None  # they start etcd twice, and stop it silently
    killed = restarts > 1 and len(members) == 1 and not (logged_exit or embedded)
    return {"times": count(restarts)} if killed else None


def _still_stopping(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the log ends long after a stop signal, with the gRPC gateway still dialing etcd."""
    signals, dials = paste.newest(_SIGNALLED), paste.newest(_GATEWAY_DIALS)
    if not (signals and dials and dials[-1].while_stopping) or paste.age(dials[-1]):
        return None
    same_logger = (
        dials[-1].parsed.program.startswith(signals[-1].parsed.program)
        and dials[-1].parsed.program != "klog"
    )
    elapsed_seconds = paste.age(signals[-1])
    return (
        {"later": f"{elapsed_seconds:.0f} s"}
        if same_logger and _SHUTDOWN_HANG_SECONDS < elapsed_seconds < _RARE_INTERVAL_SECONDS
        else None
    )


def _probe_then_signal(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the last run received a stop signal just after a failed health check."""
    failed = [line for line in paste.newest(_UNHEALTHY) if not line.while_stopping]
    signals = paste.newest(_SIGNALLED)
    if not (
        failed and signals and paste.start_line_number < failed[-1].number < signals[-1].number
    ):
        return None
    return {} if paste.age(failed[-1]) - paste.age(signals[-1]) < _IMMEDIATE_SECONDS else None


def _client_revision_ahead(paste: PastedText) -> Mapping[str, str] | None:
    """Match if a client has seen over twice the present revision, which no lag explains."""
    for wanted, current in _REVISION_TOO_LARGE.findall(paste.head.decode(errors="replace")):
        if int(wanted) > 2 * int(current):
            return {"wanted": count(int(wanted)), "current": count(int(current))}
    return None


def _compactions_refused(paste: PastedText) -> Mapping[str, str] | None:
    """Match if several compactions were refused. A single one may be a typo."""
    return {} if paste.count_lines(_FUTURE_COMPACTION) >= _REPEAT_COUNT else None


def _several_endpoints_unreachable(paste: PastedText) -> Mapping[str, str] | None:
    """Match if two or more endpoints could not be reached at all."""
    unreachable = {
        address for line in paste.lines for address in _UNREACHABLE.findall(line.full_text)
    }
    return {"who": join_with_and(sorted(unreachable))} if len(unreachable) > 1 else None


def _rarely_slow(paste: PastedText) -> bool:
    """Return whether the only slow requests are a few reads or logins under 200 ms."""
    slow = [
        line
        for line in paste.lines
        if _SLOW_REQUEST.search(line.full_text) and not is_jitter(line, paste)
    ]
    all_minor = all(
        _UNDER_200_MS.search(line.full_text) and _WRITES_NO_KEY.search(line.full_text)
        for line in slow
    )
    if not (slow and all_minor):
        return False
    seconds = paste.age(slow[0]) - min(map(paste.age_of_last, slow))
    return paste.count_lines(_SLOW_REQUEST) <= _REPEAT_COUNT + seconds / _RARE_INTERVAL_SECONDS


def _slow_in_defragmentation(paste: PastedText) -> Mapping[str, str] | None:
    """Match if every request that took seconds ended during a defragmentation, or with it."""
    spans, began = list[tuple[float, float]](), 0.0
    for line in paste.lines:
        if line.full_text.startswith("starting to defragment"):  # 3.4's text log has no duration
            began = paste.age(line)
        elif _DEFRAGMENTED.match(line.full_text):
            end, took = paste.age(line), parse_go_duration(line.parsed.fields.get("took"))
            if (took := took or began - end) >= 1:
                spans.append((end - _IMMEDIATE_SECONDS, end + took))
    slow = [line for line in paste.lines if _OVER_ONE_SECOND.search(line.full_text)]
    times = (*map(paste.age, slow), *map(paste.age_of_last, slow))
    return {} if all(any(end <= age <= start for end, start in spans) for age in times) else None


def _address_taken(paste: PastedText) -> Mapping[str, str] | None:
    """Match if k3s adds a member with a peer URL that the list has under another name."""
    for found in filter(None, (_ADDING_MEMBER.match(line.full_text) for line in paste.lines)):
        for name, _, url in (member.partition("=") for member in found[3].split()):
            if url == found[2] and name not in ("", found[1]):
                return {"url": url, "old_node": name.rpartition("-")[0] or name}
    return None


def _name_of_another_endpoint(paste: PastedText) -> Mapping[str, str] | None:
    """Match if the certificate is valid for the dialed host, but the client expects another."""
    for line in paste.lines:
        dialled, names = _DIALLED.search(line.full_text), _VALID_FOR.search(line.full_text)
        if dialled and names and dialled[1] in names[1].split(", "):
            return {"host": dialled[1], "wanted": names[2].rstrip(".")}
    return None


def _cut_before_message(paste: PastedText) -> Mapping[str, str] | None:
    """Match if a warning or error line is truncated before its message."""
    empty = (line for line in paste.lines if not (line.full_text.strip() or line.raw.endswith("}")))
    return {} if any(line.parsed.level in ("warn", *ERROR_LEVELS) for line in empty) else None


def _version_goes_back(paste: PastedText) -> Mapping[str, str] | None:
    """Match if a repeated kubectl command returns an older resourceVersion."""
    newest = dict[str, int]()
    for command, version in _VERSION_READ.findall(paste.head.decode(errors="replace")):
        if int(version) < newest.get(command, 0):
            return {"high": str(newest[command]), "low": version}
        newest[command] = int(version)
    return None


def _misspelt_flag(paste: PastedText) -> Mapping[str, str] | None:
    """Match if a flag exists in no known release, but closely resembles one that does."""
    from difflib import get_close_matches  # rarely needed

    known = {name for entry in flags().values() for name in entry.defaults}
    for found in filter(None, (_UNDEFINED_FLAG.search(line.full_text) for line in paste.lines)):
        if found[1] not in known and recognise(found[0])[0] == "flag-unknown":
            near = get_close_matches(found[1].replace("_", "-").lower(), known, 1, 0.9)
            return {"flag": found[1], "meant": near[0]} if near else None
    return None


def _defragments_at_each_test(paste: PastedText) -> Mapping[str, str] | None:
    """Match if both the defragmentation and the failed test of k3s or RKE2 repeat."""
    times = max(map(paste.count_lines, _DEFRAGMENTS))
    return {"count": count(times)} if min(times, paste.count_lines(_TEST_FAILED)) > 1 else None


CHECKS: Final[Mapping[str, Check]] = {
    **peers.CHECKS,
    **settings.CHECKS,
    **attribution.CHECKS,
    **starts.CHECKS,
    "address-taken": _address_taken,
    "apply-lags": metrics.apply_lags,
    "compactions-refused": _compactions_refused,
    "cut-before-message": _cut_before_message,
    "defragments-at-each-test": _defragments_at_each_test,
    "disk-stalls": metrics.disk_stalls,
    "far-ahead": _client_revision_ahead,
    "far-peer": metrics.high_peer_rtt,
    "few-descriptors": metrics.few_descriptors,
    "fio-fast": metrics.fio_fast,
    "fio-slow": metrics.fio_slow,
    "free-pages": metrics.free_pages,
    "k3s-or-rke2": _k3s_or_rke2,
    "live-data": _live_data,
    "logged-nearly-full": _logged_nearly_full,
    "many-snapshots": _many_snapshots,
    "misspelt-flag": _misspelt_flag,
    "name-of-another-endpoint": _name_of_another_endpoint,
    "nearly-full": metrics.nearly_full,
    "often-slow": lambda paste: None if _rarely_slow(paste) else {},
    "probe-then-signal": _probe_then_signal,
    "rarely-slow": lambda paste: {} if _rarely_slow(paste) else None,
    "several-endpoints": _several_endpoints_unreachable,
    "silent-restarts": _silent_restarts,
    "slow-disk": metrics.slow_disk,
    "slow-in-defragmentation": _slow_in_defragmentation,
    "still-stopping": _still_stopping,
    "usual-histograms": metrics.healthy_histograms,
    "usual-times": metrics.summarize,
    "version-goes-back": _version_goes_back,
}
