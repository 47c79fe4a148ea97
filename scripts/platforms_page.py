"""Generates docs/platforms.md from the expectations of the tests in tests/system/setups/."""

from collections import defaultdict
from pathlib import Path

from tests.system.setups.matrix import SETUPS, Setup, expectations

from etcdscope_lab.platforms import PLATFORMS

PAGE = Path(__file__).parent.parent / "docs/platforms.md"

TEXT = """\
# What etcdscope sees on each platform

`make docs` generates this document from the answers that `tests/system/setups/` requires of `check`
and of the agent. The tests run three real members with the settings of each platform. These are
[imitations](../lab/README.md#imitations-of-platforms): the platforms themselves do not run, and
there is no API server. 3.5 is the newest such release in Debian, and 3.6.5 stands for that release
with Status as 3.6.5 answers it.

The {count} set-ups cover every pair of platform, version, the user's rights, and where etcdscope
runs. It gets at most one endpoint, a certificate and a login.

{table}

## If a vital sign is unknown

| platform | reason | what to do |
|---|---|---|
| k3s, RKE2 | Each member serves its metrics only to its own node. | Set \
[`etcd-expose-metrics: true`](usage.md#separate-http-ports) on all servers. |
| k0s | Each member accepts clients only from its own node. From elsewhere, the tests use a tunnel \
to one. | Run etcdscope on each controller, or give it a tunnel to each member. |
"""


def answers(setup: Setup) -> tuple[str, ...]:
    unknown = " and ".join(sorted(setup.unknown_signs))
    no_fault = f"{unknown} unknown" if unknown else "Healthy"
    return tuple(f"`{e.cause}`" if e.cause else no_fault for e in expectations(setup).values())


def page() -> str:
    alike = defaultdict(list)
    for setup in SETUPS:
        host = "on a member" if setup.host == "member" else setup.host
        alike[setup.platform, answers(setup)].append(f"{setup.version}, {setup.rights}, {host}")
    head = ("platform", "set-ups", *expectations(SETUPS[0]))
    rows = [head, ("---",) * len(head)]
    for (platform, cells), setups in alike.items():
        rows.append((PLATFORMS[platform].title, "<br>".join(setups), *cells))
    return TEXT.format(count=len(SETUPS), table="\n".join(f"| {' | '.join(r)} |" for r in rows))


if __name__ == "__main__":
    PAGE.write_text(page())
