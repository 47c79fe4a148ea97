"""Turns the recorded scrapes into the series that a scrape job would have stored."""

import re
import time
from collections import defaultdict
from dataclasses import dataclass
from functools import cache
from math import inf

from tests.system.monitoring_stacks.recording import END, INTERVAL, RESTARTS, recorded

# The Unix time at which the recording is taken to begin. VictoriaMetrics refuses very old samples.
T0 = time.time() // 3600 * 3600 - 6 * 3600
START = "process_start_time_seconds"


@dataclass(frozen=True)
class Job:
    """How the three members are scraped. Times are seconds of the recording.

    ``labels``: with {n} for the member's number, and {ip} for its address, which its restart
    changes. ``keep``, ``labeldrop``: as in metric_relabel_configs. ``offset``: of the scrapes.
    ``vanishes``: a dead member has no target. ``blind_from``: when all scrapes begin to fail.
    ``twin``: other processes with the same ids, which stay healthy.
    """

    labels: dict[str, str]
    interval: int = 30
    keep: str = ".*"
    labeldrop: str = ""
    offset: int = 0
    vanishes: bool = False
    blind_from: float = inf
    ends: float = inf
    twin: bool = False


@cache
def parsed(series):
    name, _, rest = series.partition("{")
    return {"__name__": name, **dict(re.findall(r'(\w+)="([^"]*)"', rest))}


def stored(jobs, since=-1.0, until=END):
    """Return the samples in (``since``, ``until``], with the stale markers of Prometheus."""
    samples = defaultdict(list)
    for job in jobs:
        for number in range(3):
            previous = {}
            for at, values in _scrapes(job, number, since - job.interval, until):
                for labels, value in (dict.fromkeys(previous) | values).items():
                    if at > since:
                        samples[labels].append((T0 + at, value))
                previous = values
    return samples


def _scrapes(job, number, since, until):
    @cache
    def labelled(series, ip, *, own):
        if not (own or re.fullmatch(job.keep, parsed(series)["__name__"])):
            return None
        target = {name: value.format(n=number, ip=ip) for name, value in job.labels.items()}
        pairs = (parsed(series) | target).items()
        return tuple(sorted(pair for pair in pairs if own or pair[0] != job.labeldrop))

    scrapes = recorded()[number]
    first = scrapes[0].at + (job.offset + number * INTERVAL) % job.interval
    for at in range(int(first), int(until) + 1, job.interval):
        if at <= since or (at >= END and not job.twin):
            continue
        values = _healthy(scrapes, at) if job.twin else dict(scrapes[at // INTERVAL].samples)
        if at >= job.blind_from:
            values = {}
        if at >= job.ends or (job.vanishes and not values):
            yield at, {}
            continue
        if values:
            values[START] = round(values[START] + T0 - 7777 * job.twin, 2)
        ip = f"10.0.{int(at > RESTARTS[number])}.{number + 1}"
        own = {"up": float(bool(values)), "scrape_duration_seconds": 0.01}
        kept = {key: v for series, v in values.items() if (key := labelled(series, ip, own=False))}
        yield at, kept | {labelled(series, ip, own=True): v for series, v in own.items()}


def _healthy(scrapes, at):
    """Continue the counters at their rate before the first restart."""
    early, late = scrapes[2], scrapes[10]
    values = dict(late.samples)
    for series, value in early.samples.items():
        if parsed(series)["__name__"].endswith(("_total", "_bucket", "_count", "_sum")):
            values[series] += (values[series] - value) * at / (late.at - early.at)
    return values
