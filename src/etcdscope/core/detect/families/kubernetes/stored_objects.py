"""Detects resources that an API server gets from etcd, but cannot read.

One such object fails every list of its resource, and keeps the watch cache from being filled. The
API server stays ready until it restarts.
"""

from collections.abc import Iterator

from etcdscope.core.detect.causality import UNLIMITED_SECONDS, on_any_subject, on_same_subject
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.apiserver_storage import decryption_in_doubt
from etcdscope.core.detect.facts.apiservers import (
    apiserver_subject,
    describe_other_affected,
    is_single_process,
    scraped_since_etcd_failure,
)
from etcdscope.core.detect.facts.nodes import apiservers
from etcdscope.core.detect.inquiry import Inquiry
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity
from etcdscope.model.incident import Step
from etcdscope.model.signal import Signal
from etcdscope.model.signal_kubernetes import (
    APISERVER_CACHE_FILL_ERRORS,
    APISERVER_DECODE_ERRORS,
    APISERVER_DECRYPT_FAILURES,
    APISERVER_ETCD_ERRORS,
    APISERVER_FAILED_LISTS,
    APISERVER_REFUSED_WATCHES,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import UNREADABLE_RESOURCE

# Caches and informers try again within a minute, which shows in the scrape after that.
RETRY_SECONDS = 75.0
_MAX_NAMED = 3
_UNDECODABLE = "undecodable"
_CACHE_EFFECTS = on_same_subject(
    "apiserver-view-differs", "watch-cache-lagging", before=60, within=150
)
_IMPACT = (
    "Lists and watches of that resource can fail, so that its controllers act on old state. After"
    " a restart, the API server may not become ready."
)
_ASK = Step(
    "List the resource through this API server. The error gives the reason.",
    "kubectl --server {apiserver_url} get {resource} -A -o name",
)
_COMPARE_KEYS = Step(
    "For an object that it cannot transform, compare the files in --encryption-provider-config of"
    " all API servers. Put a missing key back before you restart any. Delete nothing in etcd."
)
_CHECK_CONVERSION = Step("For a custom resource, check the conversion webhook of its definition.")


def _awaits_scrape(inquiry: Inquiry) -> Iterator[float]:
    if decryption_in_doubt(inquiry.window):
        yield inquiry.after(23.0)  # an API server is scraped again after 15 s, which may take 8 s


@detector(
    "apiserver-decryption-failing",
    undecided=_awaits_scrape,
    depends_on=(SourceName.APISERVER,),
    vital_sign="apiservers",
    closes_after=20.0,
    one_incident_per_cluster=True,
    explains=(
        _CACHE_EFFECTS,
        on_any_subject("apiserver-lists-failing", before=UNLIMITED_SECONDS, within=60),
        on_same_subject("apiserver-unready", "apiserver-writes-failing", before=60, within=60),
    ),
    impact=_IMPACT,
    runbook=(
        _ASK,
        _COMPARE_KEYS,
        Step(
            "If it uses a KMS plugin, check that.",
            "kubectl --server {apiserver_url} get --raw /readyz/kms-providers",
        ),
        Step(
            "If the key is lost for good, see how to remove the object.",
            "etcdscope explain 'unable to transform key'",
        ),
    ),
)
def apiserver_decryption_failing(window: Window, limits: Limits) -> Iterator[Finding]:
    """An API server cannot decrypt objects that it reads from etcd.

    Signal:  decryptions keep failing, and lists of that resource have failed, or its watches are
             refused.
    Source:  API server /metrics.
    Means:   A key is missing from its encryption configuration, or its KMS plugin fails. etcd
             returns what it was given.
    Not:     two providers of one kind, where the first fails and the second has the key.
    """
    affected = {e: names for e in apiservers(window) if (names := _undecryptable(window, e))}
    for endpoint, resources in affected.items():
        subject = apiserver_subject(window, endpoint)
        yield Finding(
            subject,
            Severity.CRITICAL,
            f"API server {subject.name} cannot decrypt {_listed(resources)}"
            + describe_other_affected(window, endpoint, affected),
            _evidence(resources, "its decryptions and reads fail"),
            confidence=0.95,
        )


def _undecryptable(window: Window, endpoint: str) -> set[str]:
    failing = _keeps_growing(window, endpoint, APISERVER_DECRYPT_FAILURES)
    if "" in failing:  # older releases do not count decryptions by resource
        return _keeps_growing(window, endpoint, APISERVER_FAILED_LISTS)
    return failing and failing & {
        *window.keys(endpoint, APISERVER_FAILED_LISTS),
        *_keeps_growing(window, endpoint, APISERVER_REFUSED_WATCHES),
    }


@detector(
    "apiserver-lists-failing",
    depends_on=(SourceName.APISERVER,),
    vital_sign="apiservers",
    closes_after=20.0,
    one_incident_per_cluster=True,
    explains=(_CACHE_EFFECTS,),
    impact=_IMPACT,
    runbook=(
        _ASK,
        _COMPARE_KEYS,
        _CHECK_CONVERSION,
    ),
    runbook_variants={
        _UNDECODABLE: (
            _ASK,
            _CHECK_CONVERSION,
            _COMPARE_KEYS,
            Step(
                "If the object is damaged, see how to find and remove it.",
                "etcdscope explain 'unable to transform key'",
            ),
        )
    },
)
def apiserver_lists_failing(window: Window, limits: Limits) -> Iterator[Finding]:
    """An API server cannot list a resource, although etcd answers it.

    Signal:  watches of the resource keep ending with 429, while its objects keep failing to decode.
             Or, while no list fails at etcd: its lists keep ending with 500, or its watch cache
             keeps failing to fill (since 1.37). Today's informers send no lists, only watches.
    Source:  API server /metrics.
    Means:   An object is damaged, a conversion webhook fails, or the resource is encrypted and
             missing from this API server's encryption configuration. No metric shows the latter.
    """
    affected = {e: names for e in apiservers(window) if (names := _unlistable(window, e))}
    for endpoint, resources in affected.items():
        subject = apiserver_subject(window, endpoint)
        is_proven = resources <= _keeps_growing(window, endpoint, APISERVER_DECODE_ERRORS)
        why = "cannot decode" if is_proven else "probably cannot decrypt, decode or convert"
        yield Finding(
            subject,
            Severity.WARNING,
            f"API server {subject.name} cannot list {_listed(resources)}"
            f"{describe_other_affected(window, endpoint, affected)}: it {why} an object",
            _evidence(resources, "its lists and watches fail"),
            ruled_out=(RuledOut("etcd", "it answers the lists of this API server"),),
            confidence=0.95 if is_proven else 0.8,
            variant=_UNDECODABLE if is_proven else "",
        )


def _unlistable(window: Window, endpoint: str) -> set[str]:
    """A watch is also refused under overload, and while a new cache fills, so it proves nothing."""
    if not (refused := _keeps_growing(window, endpoint, APISERVER_REFUSED_WATCHES)):
        return set()
    failing = _keeps_growing(window, endpoint, APISERVER_DECODE_ERRORS)
    if _etcd_answers_lists(window, endpoint):
        failing |= _keeps_growing(window, endpoint, APISERVER_FAILED_LISTS)
        failing |= _keeps_growing(window, endpoint, APISERVER_CACHE_FILL_ERRORS)
    return refused & failing


def _keeps_growing(window: Window, endpoint: str, signal: Signal) -> set[str]:
    """Return the keys that grew recently and before, or between the only two scrapes."""
    growing = set()
    for key in window.keys(endpoint, signal):
        steps = Measurements(window, endpoint).steps(signal, key, over=2 * RETRY_SECONDS)
        grew_at = [step.end for step in steps if step.increase]
        repeats = len(grew_at) > 1 or len(grew_at) == len(steps) == 1
        if repeats and grew_at[-1] > window.now - RETRY_SECONDS:
            growing.add(key)
    return growing if growing and is_single_process(window, endpoint, RETRY_SECONDS) else set()


def _etcd_answers_lists(window: Window, endpoint: str) -> bool:
    counters, span = Measurements(window, endpoint), 2 * RETRY_SECONDS
    errors = (
        counters.increase(APISERVER_ETCD_ERRORS, o, over=span) for o in ("list", "listStream")
    )
    return not any(errors) and scraped_since_etcd_failure(window, endpoint) > span


def _listed(resources: set[str]) -> str:
    names, rest = sorted(resources)[:_MAX_NAMED], len(resources) - _MAX_NAMED
    return join_with_and([*names, f"{rest} more"] if rest > 0 else names)


def _evidence(resources: set[str], says: str) -> tuple[Evidence, ...]:
    source = APISERVER_FAILED_LISTS.source
    named = sorted(resources)[:_MAX_NAMED]
    return tuple(Evidence(UNREADABLE_RESOURCE, name, source=source, says=says) for name in named)
