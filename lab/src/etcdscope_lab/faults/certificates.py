"""A renewal of peer certificates that goes wrong."""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any, Final

from etcdscope_lab.injection import Injection, fault
from etcdscope_lab.member import LabMember
from etcdscope_lab.spec import LabError

# What each flaw changes in the request to the authority.
FLAWS: Final[Mapping[str, Mapping[str, Any]]] = {
    "no-client-auth": {"usages": ("serverAuth",)},
    "no-server-auth": {"usages": ("clientAuth",)},
    "expired": {"lasts": timedelta(days=-1)},
    "wrong-address": {"addresses": ("192.0.2.1",)},
}


@fault("peer-certificate", target="follower", flaw="no-client-auth", restart=False)
async def peer_certificate(on: Injection) -> None:
    """Replace the peer certificate of running members by a flawed one. Needs --tls.

    flaw=no-client-auth, no-server-auth, expired or wrong-address. Open connections go on working;
    `restart` ends them. Each target is restarted once before, to give it separate peer files.
    """
    if on.text("flaw") not in FLAWS:
        raise LabError(f"peer-certificate: flaw={on.text('flaw')}: write {', '.join(FLAWS)}")
    for member in on.targets:
        member.with_flags(*member.flags.extra, *_issue(on, member))
        await on.lab.restart_member(member.name)
    for member in on.targets:
        on.undo.callback(_issue, on, member)
        _issue(on, member, **FLAWS[on.text("flaw")])
    on.begins()
    for member in on.targets if on.options["restart"] else ():
        await member.stop()
        await member.start()


def _issue(on: Injection, member: LabMember, **flaw: Any) -> tuple[str, str]:  # noqa: ANN401
    """Write the member's peer certificate and key, and return the flags that name them."""
    request = {"addresses": (member.address,), "lasts": timedelta(days=365), **flaw}
    files = on.lab.authority.issue(f"{member.name}-peer", **request)
    return f"--peer-cert-file={files.cert}", f"--peer-key-file={files.key}"


KINDS = (peer_certificate,)
