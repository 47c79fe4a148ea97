"""The exceptions that this package raises to its callers."""

from etcdscope.inputs.errors import SettingsError as SettingsError  # noqa: PLC0414
from etcdscope.model.reading import Failure


class EtcdError(Exception):
    """A failed call.

    ``detail``: one sentence with what to do; never a password or a traceback.
    ``code``: etcd's message ("etcdserver: no leader"), or gRPC's or HTTP's status.
    """

    def __init__(self, failure: Failure, detail: str, code: str = "") -> None:
        super().__init__(detail)
        self.failure = failure
        self.detail = detail
        self.code = code

    def __repr__(self) -> str:
        return f"EtcdError({self.failure}, {self.detail!r}, {self.code!r})"


class PasswordWithheldError(EtcdError):
    """The endpoint requires a login, but the password policy forbids it. ``why`` is the reason."""

    def __init__(self, endpoint: str, why: str, code: str) -> None:
        detail = f"etcdscope sends no password to {endpoint}: {why}."
        super().__init__(Failure.UNAUTHENTICATED, detail, code)
        self.why = why
