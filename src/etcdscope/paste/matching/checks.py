"""Small functions for what a pattern cannot decide; ``check`` in reference/situations/ names them.

Each gets all evidence and returns values for the sentence, or None where the trouble is another.
"""

from collections.abc import Callable, Mapping
from typing import Final

from etcdscope.etcd.logs.messages import recognise
from etcdscope.etcd.logs.quantities import duration
from etcdscope.model.formatting import count, listed, share, size
from etcdscope.model.logs import ENDING, SERIOUS
from etcdscope.model.regex import regex
from etcdscope.model.version import DEFAULT_QUOTA
from etcdscope.paste.matching import attribution, metrics, peers, settings, starts
from etcdscope.paste.reading.evidence import PastedText
from etcdscope.reference import flags

Check = Callable[[PastedText], Mapping[str, str] | None]

# More of the file than this in use: defragmenting gives nothing back.
_LIVE: Final = 0.8
_NEAR, _OVERSHOOT = 0.9, 1.02  # of the quota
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
_SILENT: Final = regex(
    r"dial tcp (?!127\.|\[::1)(\S+:2379): "
    r"(?:connect: )?(?:no route to host|connection refused|i/o timeout)"
)
_ENDS: Final = regex(r"shutting down|^closing etcd server|^stopp(?:ing|ed) (?:remote )?peer")
_SIGNALLED: Final = regex(r"^received .{0,20}signal")
_UNHEALTHY: Final = regex(r"^/health error|^serving /health false|^Health check error")
_AT_ONCE: Final = 3.0  # seconds
_GATEWAY_DIALS: Final = regex(r"grpc:(?: addrConn|$)")
_HANGS: Final = 30.0  # seconds; a kubelet waits no longer
_RANCHER: Final = regex(r"k3s|rke2")
_MANY: Final = 3
_QUOTA: Final = regex(r"quota-(?:size-|backend-)?bytes=(\d{1,19})")
_WAITED: Final = regex(
    r"took too long|^request stats|for read index|\(duration: [\d.]+s\)| duration=[3-9]\d\d\.\d+ms"
)
_BARELY: Final = regex(r"took too long (?:took=|\()1\d\d(?:\.\d+)?ms")
_TOOK_SECONDS: Final = regex(r"took too long (?:took=|\()(?:\d++m)?[\d.]++s")
_DEFRAGMENTED: Final = regex(r"finished defragmenting |defragmented ")
_WRITES_NO_KEY: Final = regex(r"read-only|authenticate:<")
_ADDING: Final = regex(r"Adding member ([^\s=]++)=(\S++) to etcd cluster \[(.*)\]")
_DIALLED: Final = regex(r"failed to connect to \{(?:https://)?([\w.\-]++):\d")
_VALID_FOR: Final = regex(r"certificate is valid for (.{1,1000}?), not ([\w.\-]++)")
_RARE: Final = 600.0  # seconds from one slow read to the next, on average
_AHEAD: Final = regex(r"Too large resource version: (\d{1,19}),\s+current: (\d{1,19})")
_COMPACTS: Final = regex(r"compaction:<revision:\d+.{0,200}?is a future revision")
_VERSION_READ: Final = regex(r'kubectl (.{1,200}+)\n *+resourceVersion: "(\d{1,19})"')
_UNDEFINED: Final = regex(r"flag provided but not defined: -([\w\-]++)")


def _k3s_or_rke2(evidence: PastedText) -> Mapping[str, str] | None:
    """Only the wrapping or the caller of a client's line shows who wrote it."""
    return {} if any(_RANCHER.search(line.raw) for line in evidence.lines) else None


def _live_data(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if nearly all of a database that has reached its quota is in use."""
    text = "\n".join(line.whole for line in evidence.lines)
    used = [int(found) for found in _IN_USE.findall(text)]
    whole = [int(found) for found in _SIZE.findall(text)]
    quota = [int(found) for found in _QUOTA.findall(text)]
    if k3s := _K3S_SPACE.findall(text):  # the size of the file, or what is in use
        quota.append(int(k3s[-1][1]))
    reached = quota[-1] if quota else max(whole, default=0)  # the size that raised the alarm
    if not used or used[-1] < _LIVE * reached:
        return None
    return {"used": size(used[-1]), "quota": size(quota[-1])} if quota else {}


def _logged_nearly_full(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the last size is close to the quota. A far larger one shows that it was raised."""
    sizes, quotas = (
        [int(found) for line in evidence.lines for found in pattern.findall(line.whole)]
        for pattern in (_SIZE, _QUOTA)
    )
    newest = _SIZE.findall(" ".join(line.whole for line in evidence.newest(_SIZE)))
    last, quota = [0, *sizes, *map(int, newest)][-1], [0, *quotas][-1]
    if quota:
        return {"share": share(last, quota), "quota": size(quota)} if last > _NEAR * quota else None
    near = last > _NEAR * DEFAULT_QUOTA and max([last, *sizes]) < _OVERSHOOT * DEFAULT_QUOTA
    return {"default": "2 GiB"} if near else None


def _many_snapshots(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if there were more than the members of a cluster need to join, in short order."""
    done = [line for line in evidence.lines if _SNAPSHOT_DONE.match(line.whole)]
    sent = evidence.times(_SNAPSHOT_SENT)
    times = max(sent, evidence.times(_SNAPSHOT_DONE) - sent)  # a text may have both sides
    receivers = {one for line in done for one in _SNAPSHOT_SENT.findall(line.whole)}
    often = times >= max(len(receivers), 2) * _MANY and evidence.age(done[0]) < times * _RARE
    return {"times": count(times)} if often else None


def _silent_restarts(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if one member restarted several times, and never said why it ended."""
    restarts = evidence.times(starts.RESTARTS)
    members = {one for line in evidence.lines for one in starts.RESTARTS.findall(line.whole)}
    ends = evidence.times(_ENDS) or any(line.parsed.level in ENDING for line in evidence.lines)
    embedded = _k3s_or_rke2(evidence) is not None  # they start etcd twice, and stop it silently
    killed = restarts > 1 and len(members) == 1 and not (ends or embedded)
    return {"times": count(restarts)} if killed else None


def _still_stopping(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the log ends, long after the signal, with etcd's gateway still dialling etcd."""
    signals, dials = evidence.newest(_SIGNALLED), evidence.newest(_GATEWAY_DIALS)
    if not (signals and dials and dials[-1].while_stopping) or evidence.age(dials[-1]):
        return None
    own = dials[-1].parsed.by.startswith(signals[-1].parsed.by) and dials[-1].parsed.by != "klog"
    later = evidence.age(signals[-1])
    return {"later": f"{later:.0f} s"} if own and _HANGS < later < _RARE else None


def _probe_then_signal(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if the last run was told to stop just after a health check had failed."""
    failed = [one for one in evidence.newest(_UNHEALTHY) if not one.while_stopping]
    signals = evidence.newest(_SIGNALLED)
    if not (failed and signals and evidence.started_at < failed[-1].number < signals[-1].number):
        return None
    return {} if evidence.age(failed[-1]) - evidence.age(signals[-1]) < _AT_ONCE else None


def _far_ahead(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if a client has seen over twice the present revision, which no lag explains."""
    for wanted, current in _AHEAD.findall(evidence.head.decode(errors="replace")):
        if int(wanted) > 2 * int(current):
            return {"wanted": count(int(wanted)), "current": count(int(current))}
    return None


def _compactions_refused(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if there were several: a single one may be a typing error."""
    return {} if evidence.times(_COMPACTS) >= _MANY else None


def _several_endpoints(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if two or more endpoints could not be reached at all."""
    silent = {address for line in evidence.lines for address in _SILENT.findall(line.whole)}
    return {"who": listed(sorted(silent))} if len(silent) > 1 else None


def _rarely_slow(evidence: PastedText) -> bool:
    """Return whether all that was slow is a few reads or logins of less than 200 ms."""
    slow = [one for one in evidence.lines if _WAITED.search(one.whole)]
    barely = all(_BARELY.search(one.whole) and _WRITES_NO_KEY.search(one.whole) for one in slow)
    if not (slow and barely):
        return False
    seconds = evidence.age(slow[0]) - min(map(evidence.silent_for, slow))
    return evidence.times(_WAITED) <= _MANY + seconds / _RARE


def _slow_in_defragmentation(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if every request that took seconds ended during a defragmentation, or with it."""
    spans, began = list[tuple[float, float]](), 0.0
    for line in evidence.lines:
        if line.whole.startswith("starting to defragment"):  # the text of 3.4 has no duration
            began = evidence.age(line)
        elif _DEFRAGMENTED.match(line.whole):
            end, took = evidence.age(line), duration(line.parsed.fields.get("took"))
            if (took := took or began - end) >= 1:
                spans.append((end - _AT_ONCE, end + took))
    slow = [one for one in evidence.lines if _TOOK_SECONDS.search(one.whole)]
    times = (*map(evidence.age, slow), *map(evidence.silent_for, slow))
    return {} if all(any(end <= at <= start for end, start in spans) for at in times) else None


def _address_taken(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if k3s adds a member with a peer URL that the list has under another name."""
    for found in filter(None, (_ADDING.match(line.whole) for line in evidence.lines)):
        for name, _, url in (member.partition("=") for member in found[3].split()):
            if url == found[2] and name not in ("", found[1]):
                return {"url": url, "old_node": name.rpartition("-")[0] or name}
    return None


def _name_of_another_endpoint(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if a certificate names the host that was dialled, and the client wants another."""
    for line in evidence.lines:
        dialled, names = _DIALLED.search(line.whole), _VALID_FOR.search(line.whole)
        if dialled and names and dialled[1] in names[1].split(", "):
            return {"host": dialled[1], "wanted": names[2].rstrip(".")}
    return None


def _cut_before_message(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if a warning or an error has lost its message."""
    empty = (one for one in evidence.lines if not (one.whole.strip() or one.raw.endswith("}")))
    return {} if any(one.parsed.level in ("warn", *SERIOUS) for one in empty) else None


def _version_goes_back(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if one command of kubectl, repeated, shows an older version of its object."""
    newest = dict[str, int]()
    for command, version in _VERSION_READ.findall(evidence.head.decode(errors="replace")):
        if int(version) < newest.get(command, 0):
            return {"high": str(newest[command]), "low": version}
        newest[command] = int(version)
    return None


def _misspelt_flag(evidence: PastedText) -> Mapping[str, str] | None:
    """Agree if no release is known to have the flag, and another has nearly its letters."""
    from difflib import get_close_matches  # noqa: PLC0415  # few texts come here

    known = {name for entry in flags().values() for name in entry.defaults}
    for found in filter(None, (_UNDEFINED.search(line.whole) for line in evidence.lines)):
        if found[1] not in known and recognise(found[0])[0] == "flag-unknown":
            near = get_close_matches(found[1].replace("_", "-").lower(), known, 1, 0.9)
            return {"flag": found[1], "meant": near[0]} if near else None
    return None


CHECKS: Final[Mapping[str, Check]] = {
    **peers.CHECKS,
    **settings.CHECKS,
    **attribution.CHECKS,
    **starts.CHECKS,
    "address-taken": _address_taken,
    "apply-lags": metrics.apply_lags,
    "compactions-refused": _compactions_refused,
    "cut-before-message": _cut_before_message,
    "disk-stalls": metrics.disk_stalls,
    "far-ahead": _far_ahead,
    "far-peer": metrics.far_peer,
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
    "often-slow": lambda evidence: None if _rarely_slow(evidence) else {},
    "probe-then-signal": _probe_then_signal,
    "rarely-slow": lambda evidence: {} if _rarely_slow(evidence) else None,
    "several-endpoints": _several_endpoints,
    "silent-restarts": _silent_restarts,
    "slow-disk": metrics.slow_disk,
    "slow-in-defragmentation": _slow_in_defragmentation,
    "still-stopping": _still_stopping,
    "usual-histograms": metrics.usual_histograms,
    "usual-times": metrics.usual_times,
    "version-goes-back": _version_goes_back,
}
