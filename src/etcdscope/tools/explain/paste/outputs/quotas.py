"""Finds the member whose quota is smaller than that of the others, and too small for the data."""

from collections.abc import Sequence
from typing import Final

from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.text.addresses import host_of
from etcdscope.model.text.formatting import etcdctl_size, join_with_and
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.outputs.cross_checks import CrossCheck
from etcdscope.tools.explain.paste.outputs.rows import (
    EtcdctlOutput,
    bytes_in,
    raised_alarm,
    rows_of,
)

# etcdctl rounds sizes, and etcd refuses the write that would exceed the quota.
_FULL_RATIO: Final = 0.95
_METRICS_URL: Final = regex(r"([\w.\-]{1,255}+):\d{1,5}/metrics")
_QUOTA: Final = regex(r"etcd_server_quota_backend_bytes (\d{1,19}(?:\.\d{1,19})?(?:e\+\d\d)?)")


def uneven_quotas(text: str, outputs: Sequence[EtcdctlOutput]) -> CrossCheck | None:
    """Compare the status with the quotas in its own column, or in metrics pasted beside it."""
    rows, scraped = rows_of(outputs, "status"), _scraped_quotas(text)
    quotas = [quota for _, quota in scraped] + [bytes_in(row["quota"]) for row in rows]
    largest = max(quotas, default=0)
    if any(bytes_in(row["db_size"]) >= _FULL_RATIO * largest for row in rows):
        return None
    full = {}
    for row in rows:
        host_quotas = {
            quota for host, quota in scraped if host and host == host_of(row["endpoint"])
        }
        quota = bytes_in(row["quota"]) or (host_quotas.pop() if len(host_quotas) == 1 else 0)
        if not quota and raised_alarm(row):
            quota = min(filter(None, quotas))
        if quota and bytes_in(row["db_size"]) >= _FULL_RATIO * quota:
            full[row["endpoint"]] = quota
    if not full:
        return None
    names = join_with_and(sorted(full))
    setting = f"--quota-backend-bytes={largest:.0f}"
    return CrossCheck(
        f"The quota of {names} is too small for the data: {etcdctl_size(min(full.values()))},"
        f" while another member has {etcdctl_size(largest)}. One member over its quota stops the"
        " writes of all.",
        (
            Step(f"Set {setting} on {names} and restart etcd there, one member at a time."),
            remedy(Procedure.DISARM, "Then clear the alarm. It never clears by itself."),
        ),
        confidence="likely",
    )


def _scraped_quotas(text: str) -> list[tuple[str, float]]:
    """Return each quota with the host whose metrics were requested last before it."""
    found, host = [], ""
    for line in text.splitlines():
        if "/metrics" in line and (url := _METRICS_URL.search(line)):
            host = url[1]
        elif quota := _QUOTA.fullmatch(line.strip()):
            found.append((host, float(quota[1])))
    return found
