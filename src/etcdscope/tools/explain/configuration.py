"""The answer to a pasted configuration of etcd."""

from typing import Final

from etcdscope.model.incident import Step
from etcdscope.tools.explain.page import TROUBLE, ManualPage
from etcdscope.tools.explain.paste.matching.configuration import conflicts, settings_in
from etcdscope.tools.explain.paste.reading.evidence import HEAD_BYTES, PastedText

_STEPS: Final = (
    Step("Check whether the cluster is healthy.", "etcdscope check"),
    Step("Check whether it is secure.", "etcdscope audit"),
    Step("Look up any setting by its name.", "etcdscope explain quota-backend-bytes"),
)


def configuration_page(evidence: PastedText) -> ManualPage | None:
    """Return the settings that conflict or have no effect; None if it is no configuration."""
    settings = settings_in(evidence.head.decode(errors="replace"))
    if settings is None or len(evidence.head) >= HEAD_BYTES:
        return None
    found = " ".join(conflicts(settings)) or "etcdscope knows of no conflict between them."
    says = f"These are settings of etcd. {found}"
    return ManualPage("settings", TROUBLE, "unknown", says, runbook=_STEPS)
