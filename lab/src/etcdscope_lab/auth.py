"""etcd's authentication in a lab: root, a user that may only read, and one without a role."""

import secrets
from pathlib import Path
from typing import Final

from etcdscope_lab import queries
from etcdscope_lab.gateway import GatewayClient, encoded
from etcdscope_lab.member import LabMember

ROOT: Final = "root"
READER: Final = "reader"
USERS: Final = {"root": ROOT, "read-only": READER, "no-role": "nobody"}


def write_signing_key(path: Path) -> None:
    path.touch(mode=0o600)
    path.write_text(secrets.token_hex(32))


async def enable(gateway: GatewayClient, member: LabMember) -> str:
    """Create the users, turn authentication on, and return the password that they share."""
    password, everything = secrets.token_hex(8), encoded(b"\0")
    for name in (ROOT, READER):
        await queries.ask(gateway, member, "auth/role/add", name=name)
        await queries.ask(gateway, member, "auth/user/add", name=name, password=password)
        await queries.ask(gateway, member, "auth/user/grant", user=name, role=name)
    if member.spec.rights == "no-role":
        user = USERS["no-role"]
        await queries.ask(gateway, member, "auth/user/add", name=user, password=password)
    permission = {"permType": "READ", "key": everything, "range_end": everything}
    await queries.ask(gateway, member, "auth/role/grant", name=READER, perm=permission)
    await queries.ask(gateway, member, "auth/enable")
    await gateway.log_in(member.gateway_url, ROOT, password)
    return password
