"""A cluster of three that is ready for etcd 3.6, and others that differ from it."""

from collections.abc import Mapping
from typing import Any

from tests.output import states

from etcdscope.model.incident import Verdict
from etcdscope.model.records import replace
from etcdscope.model.values.kubernetes import BackupSnapshot
from etcdscope.model.values.start import StartOptions, StoredMembers, V2Data
from etcdscope.tools.upgrade.command import with_deployment
from etcdscope.tools.upgrade.results import UpgradeFacts

M1, M2, M3 = states.IDS[:3]
REMOVED = states.IDS[4]
PLAIN = StartOptions({"name": "m", "data-dir": "/var/lib/etcd"}, {}, "/usr/bin/etcd", "/proc")
BACKUP = BackupSnapshot("/backup/etcd.db", states.AT - 600.0, 1_000_000, whole=True)


def running(*versions: str, **more: Any) -> Verdict:
    """Return a healthy cluster; one version is that of all members."""
    known = versions if len(versions) == 3 else versions * 3
    members = states.healthy().members
    seen = tuple(replace(m, version=v) for m, v in zip(members, known, strict=True))
    return replace(states.healthy(), version=min(known), members=seen, **more)


def started(flags: Mapping[str, str], **more: Any) -> dict[str, StartOptions]:
    """Return the options of all members, of which m1 has these flags."""
    own = replace(PLAIN, flags={**PLAIN.flags, **flags}, **more)
    return {M1: own, M2: PLAIN, M3: PLAIN}


def stored(**learners: bool) -> tuple[StoredMembers, ...]:
    """Return m1's file with members that differ from the cluster's."""
    ids = {"m1": M1, "m2": M2, "m3": M3, "removed": REMOVED}
    known = {M1: False, M2: False, M3: False, **{ids[n]: b for n, b in learners.items()}}
    return (StoredMembers("/db", known, member=M1),)


_OBSERVED = UpgradeFacts(
    release=(3, 6, 18),
    verdict=running("3.5.37"),
    at=states.AT,
    options=started({}),
    auth_on=False,
    hashed=frozenset({M1, M2, M3}),
    backup=BACKUP,
    stored=tuple(replace(stored()[0], member=m) for m in (M1, M2, M3)),
    v2_data=tuple(V2Data("/data", member=m) for m in (M1, M2, M3)),
)
READY = with_deployment(_OBSERVED)
