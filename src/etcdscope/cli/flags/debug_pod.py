"""The flags of commands that may create a pod to ask etcd."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated

from cyclopts import Parameter

from etcdscope.cli.flags.access import KUBERNETES
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.model.records import replace

if TYPE_CHECKING:
    from etcdscope.agent.wiring.settings import Settings


@Parameter(name="*", group=KUBERNETES, negative=())
@dataclass(frozen=True, kw_only=True)
class DebugPod:
    """Debug pods are for interactive commands: an agent has no permission to create pods."""

    debug_pod: Annotated[
        bool,
        Parameter(
            show_default=False,
            help="Query etcd through a temporary pod on each etcd node. Use this if etcd does not"
            " run in a pod (k3s, Talos) or its pod has no etcdctl.",
        ),
    ] = False
    # kubeadm 1.36 runs this one.
    debug_pod_image: Annotated[
        str, Parameter(help="Image for --debug-pod. It must contain etcd and etcdctl.")
    ] = "registry.k8s.io/etcd:3.6.8-0"

    def allowed(self, settings: "Settings") -> "Settings":
        """Return the settings with what these flags permit."""
        if not self.debug_pod:
            return settings
        if settings.kubernetes is None or settings.also:
            raise SettingsError("--debug-pod needs one Kubernetes cluster: add --kubernetes.")
        return replace(
            settings, kubernetes=replace(settings.kubernetes, debug_image=self.debug_pod_image)
        )
