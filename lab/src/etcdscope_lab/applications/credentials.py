"""Applications that etcd's authentication locks out."""

import secrets

from etcdscope_lab.applications.application import Application, key
from etcdscope_lab.member import LabMember

SNAPSHOT_COUNT = 20


class TokensForgotten(Application):
    """Restart all members in turn, so that they forget a token that the application keeps using.

    The members change to simple tokens first. They keep them after the fault.
    """

    name = "tokens-forgotten"
    failing = ("read", "write")
    error = "invalid auth token"
    needs_auth = True
    needs_flags = ("--auth-token=simple", f"--snapshot-count={SNAPSHOT_COUNT}")

    async def prepare(self) -> None:
        if not set(self.needs_flags) <= set(self.lab.spec.extra_flags):
            for member in self.lab.members:
                member.with_flags(*self.needs_flags)
                await self.lab.restart_member(member.name)
        await super().prepare()

    async def spoil(self) -> None:
        # A member that finds the login in its WAL, after its last snapshot, restores the token.
        for _ in range(3 * SNAPSHOT_COUNT):
            await self.lab.call("kv/put", key=key("filler"))
        await super().spoil()
        for member in self.lab.members:
            await self.lab.restart_member(member.name)

    async def repair(self) -> None:
        await self.log_in(self.lab.members[0])
        await super().repair()

    def renews_its_token(self) -> bool:
        return not self.spoiled


class WritePermissionLost(Application):
    """Leave an application's role only the permission to read."""

    name = "write-permission-lost"
    failing = ("write",)
    error = "permission denied"
    needs_auth = True

    async def spoil(self) -> None:
        await self.permit("READ")

    async def repair(self) -> None:
        await self.permit("READWRITE")


class PasswordChanged(Application):
    """Change the password of an application that logs in before each request, as etcdctl does."""

    name = "password-changed"
    failing = ("login",)
    error = "authentication failed"
    needs_auth = True

    async def spoil(self) -> None:
        await self._change_to(secrets.token_hex(8))

    async def repair(self) -> None:
        await self._change_to(self.password)

    async def read(self, member: LabMember) -> None:
        await self.log_in(member)
        await super().read(member)

    async def write(self, member: LabMember) -> None:
        await self.log_in(member)
        await super().write(member)

    async def _change_to(self, password: str) -> None:
        await self.lab.call("auth/user/changepw", name=self.user, password=password)


class CredentialsMissing(Application):
    """Let an application send no credentials, as after a deployment without its Secret."""

    name = "credentials-missing"
    failing = ("read", "write")
    error = "user name is empty"
    needs_auth = True

    @property
    def headers(self) -> dict[str, str]:
        return {} if self.spoiled else super().headers
