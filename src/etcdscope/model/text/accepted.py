"""How every view says that an incident is accepted."""

from datetime import UTC

from etcdscope.model.incident import Incident
from etcdscope.model.text.formatting import moment


def acceptance_note(incident: Incident) -> str:
    until = incident.accepted_until
    end = "" if until is None else f" until {moment(until, UTC):%Y-%m-%d %H:%M} UTC"
    return f"accepted{end}: {incident.accepted}"
