"""Turns errors that the user can fix into one sentence."""

from collections.abc import Iterator
from dataclasses import dataclass

from etcdscope.clients.etcd.errors import EtcdError, SettingsError
from etcdscope.model.knowledge.rbac import with_rule


@dataclass(frozen=True, slots=True)
class Complaint:
    """An error message. ``misuse``: of wrong arguments or settings, not of a failure."""

    sentence: str
    misuse: bool = False


def complaint(error: BaseException) -> Complaint | None:
    """Return the message for an error; None if it is a bug in etcdscope."""
    found = [_of(one) for one in leaves(error)]
    return found[0] if found and None not in found else None


def leaves(error: BaseException) -> Iterator[BaseException]:
    """Yield the errors in groups of them, or the error itself."""
    if isinstance(error, BaseExceptionGroup):
        for inner in error.exceptions:
            yield from leaves(inner)
    else:
        yield error


def _of(error: BaseException) -> Complaint | None:
    if isinstance(error, SettingsError):
        return Complaint(str(error), misuse=True)
    if isinstance(error, EtcdError):
        return Complaint(error.detail)
    if type(error).__module__.startswith("etcdscope") and not isinstance(error, ValueError):
        # Our own errors, those of etcdscope_lab too, are sentences; our ValueErrors are bugs.
        return Complaint(with_rule(str(error)))
    if isinstance(error, OSError) and error.filename and not isinstance(error, BrokenPipeError):
        return Complaint(f"{error.filename}: {(error.strerror or 'cannot be used').lower()}.")
    return None
