"""Faults in which an application's requests fail, while a plain read by another client succeeds.

The application logs each result to application.log in the lab's directory. Heal ends the fault
and the application, and deletes its keys.
"""

import asyncio
from typing import Final

from etcdscope_lab.applications import credentials, leases, requests
from etcdscope_lab.applications.application import PREFIX, Application
from etcdscope_lab.gateway import after, encoded
from etcdscope_lab.injection import FaultKind, Injection

APPLICATIONS: Final[tuple[type[Application], ...]] = (
    credentials.TokensForgotten,
    credentials.WritePermissionLost,
    credentials.PasswordChanged,
    credentials.CredentialsMissing,
    leases.LeasesLost,
    leases.GrantsRefused,
    requests.ValuesTooLarge,
    requests.TransactionsTooLong,
    requests.RevisionUnknown,
    requests.WatchesCompacted,
)


def _kind(application: type[Application]) -> FaultKind:
    async def apply(on: Injection) -> None:
        keys = {"key": encoded(PREFIX), "range_end": encoded(after(PREFIX))}
        on.undo.push_async_callback(on.lab.call, "kv/deleterange", member=None, **keys)
        running = await on.undo.enter_async_context(application.running(on.lab, on.number("rate")))
        await asyncio.sleep(on.number("before_s"))
        await running.spoil()
        on.begins()

    doc = " ".join((application.__doc__ or "").split())
    return FaultKind(application.name, doc, apply, "", {"rate": 2.0, "before_s": 2.0})


KINDS = tuple(map(_kind, APPLICATIONS))
