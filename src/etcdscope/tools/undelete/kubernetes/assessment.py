"""Gives each selected object its state before the run, and says beforehand what cannot work."""

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from etcdscope.agent.sources.registry.bursts import is_routine
from etcdscope.agent.sources.registry.selection import CLAIMS, name_of
from etcdscope.model.changes.selection import KeySelection
from etcdscope.tools.undelete.errors import KeyRejectedError
from etcdscope.tools.undelete.kubernetes import related
from etcdscope.tools.undelete.kubernetes.planner import ObjectPlanner
from etcdscope.tools.undelete.kubernetes.survey import ObjectSurvey, Presence
from etcdscope.tools.undelete.kubernetes.volumes import ClaimBindings, require_claims
from etcdscope.tools.undelete.results import KeyState
from etcdscope.tools.undelete.target import Ledger

_NOT_CREATED_ANYWAY: Final = "It exists, and would not be created if it were missing."
_VOLUME_WAITS: Final = "Its volume still waits for the old claim. The run prints the repair."


async def assess(
    selection: KeySelection,
    selected: Sequence[bytes],
    terminating: Collection[str],
    survey: ObjectSurvey,
    claims: ClaimBindings,
    ledger: Ledger,
) -> ObjectPlanner:
    """Compare the selected objects with the cluster, and return the plan for the missing ones.

    The scope also has their prerequisites, such as a namespace. An object counts as deleted even
    if a new one has taken its name, because its dependents may have been deleted with it.
    """
    objects = survey.objects
    prerequisites = {name for key in selected for name in name_of(key).prerequisites}
    in_scope = set(selected)
    in_scope.update(
        [key for key in objects.keys if key not in in_scope and name_of(key) in prerequisites]
    )
    presence = await survey.present(in_scope)
    missing = {
        key for key in in_scope if key not in presence or presence[key].state is KeyState.MISSING
    }
    survey.versions.expect(missing)
    deleted = [key for key in selected if key not in presence or presence[key].is_successor]
    out_of_scope = [
        key for key, one in objects.keys.items() if one.is_object and key not in in_scope
    ]
    dependents = await _record_related(deleted, missing, out_of_scope, survey, ledger)
    await claims.look_up((*deleted, *dependents))
    retained = {key for key, volume in claims.volumes.items() if volume.is_retained}
    planner = ObjectPlanner(selection, objects.keys, objects.load, terminating, ledger, retained)
    for key in selected:
        if key not in missing:
            _record_present(key, presence[key], planner)
    planner.decide(sorted(missing), dependents)
    await _reject_impossible(planner, presence, survey, claims)
    _remark_volumes(planner, claims)
    await claims.check_bindings(
        key for key in presence if presence[key].state is KeyState.IDENTICAL
    )
    return planner


async def _record_related(
    deleted: Sequence[bytes],
    missing: Collection[bytes],
    out_of_scope: Sequence[bytes],
    survey: ObjectSurvey,
    ledger: Ledger,
) -> list[bytes]:
    """Return the missing dependents, and name the other objects of the same deletion."""
    dependents = set(related.dependents(deleted, out_of_scope, survey.objects.plain_value))
    lasting = [key for key in out_of_scope if not is_routine(key)]
    companions = set(related.companions(missing, lasting, survey.objects.plain_value))
    presence = await survey.present(dependents | companions)
    for key in sorted(dependents & presence.keys()):
        if presence[key].state is KeyState.EXISTS and name_of(key).resource == "secrets":
            ledger.set(key, KeyState.EXISTS, presence[key].reason)  # such as a new password
    ledger.outside += companions - dependents - presence.keys()
    return sorted(dependents - presence.keys())


def _record_present(key: bytes, current: Presence, planner: ObjectPlanner) -> None:
    name = name_of(key)
    # What is left in those namespaces is about to go, so it must not pass as identical.
    if name.namespace in planner.terminating:
        current = Presence(KeyState.BEING_DELETED)
    # A claim that differs may be an empty one in place of the old.
    if current.state is KeyState.IDENTICAL or name.resource == CLAIMS:
        planner.ledger.set(key, current.state, current.reason)
    elif reason := planner.skip_reason(key):
        is_unread = current.state is KeyState.REJECTED
        planner.ledger.set(key, KeyState.SKIPPED, reason if is_unread else _NOT_CREATED_ANYWAY)
    else:
        planner.ledger.set(key, current.state, current.reason)


async def _reject_impossible(
    planner: ObjectPlanner,
    presence: Mapping[bytes, Presence],
    survey: ObjectSurvey,
    claims: ClaimBindings,
) -> None:
    being_deleted = {
        name_of(key) for key, current in presence.items() if current.state is KeyState.BEING_DELETED
    }
    for key, head in list(planner.heads.items()):
        try:
            if being_deleted and not being_deleted.isdisjoint(name_of(key).prerequisites):
                raise KeyRejectedError("Its namespace or its CRD is still being deleted.")
            await survey.versions.version_for(head)
        except KeyRejectedError as error:
            planner.reject(key, str(error))
    rejected_claims = claims.rejected()
    for key in list(planner.heads):
        try:
            require_claims(key, rejected_claims)
        except KeyRejectedError as error:
            planner.reject(key, str(error))


def _remark_volumes(planner: ObjectPlanner, claims: ClaimBindings) -> None:
    planned = {
        one.metadata.name for one in planner.heads.values() if one.kind == "PersistentVolume"
    }
    for key, volume in claims.volumes.items():
        if key in planner.heads and volume.name not in planned:
            planner.ledger.remark(key, _VOLUME_WAITS if volume.claim_uid else volume.problem)
