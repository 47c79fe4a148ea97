"""Nodes of each platform, with who runs there and whether the cluster needs it.

This file imports nothing of etcdscope, so that the judge of its steps shares no belief with it.
"""

import hashlib
import re
import uuid
from typing import NamedTuple

from hypothesis import strategies as st

ETCD_PID, INIT_PID = 10, 1
LOGIN = "/user.slice/user-0.slice/session-3.scope"
# Names that no list can know.
UNHEARD_OF = st.from_regex(r"zq[a-z]{2,8}", fullmatch=True)


class Resident(NamedTuple):
    """A process. ``parent``: its program. ``pod``: namespace, name and container."""

    program: str
    cgroup: str
    vital: bool = True
    oom: int = 0
    parent: str = ""
    pod: tuple[str, ...] = ()
    host_network: bool = True
    is_member: bool = False
    is_etcdscope: bool = False
    pid: int = 0

    @property
    def comm(self):
        return self.program[:15]


def unit(name, program="", **facts):
    return Resident(program or name, f"/system.slice/{name}.service", **facts)


def docker(program, **facts):
    digest = hashlib.sha256(program.encode()).hexdigest()
    return Resident(program, f"/system.slice/docker-{digest}.scope", **facts)


def pod(namespace, name, program, *, static=False, qos="burstable", **facts):
    digest = hashlib.sha256(f"{namespace}/{name}".encode()).hexdigest()
    uid = digest[:32] if static else str(uuid.UUID(digest[:32]))
    cgroup = f"/kubepods/{qos}/pod{uid}/{digest}".replace("//", "/")
    facts = {"oom": 900, "host_network": static} | facts
    return Resident(program, cgroup, pod=(namespace, name, program), **facts)


def static_pods(namespace="kube-system"):
    programs = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
    return [pod(namespace.format(one), f"{one}-cp-1", one, static=True) for one in programs]


def inside(name, *programs):
    return [unit(name, program) for program in programs]


def member(resident):
    return resident._replace(is_member=True)


ETCD_POD = member(pod("kube-system", "etcd-cp-1", "etcd", static=True))
KUBELET = [unit("kubelet"), *inside("containerd", "containerd", "containerd-shim")]
PLATFORMS = {
    "kubeadm": [ETCD_POD, *static_pods(), *KUBELET],
    "k3s": [member(unit("k3s", "k3s-server")), *inside("k3s", "containerd", "iptables")],
    "k0s": [
        member(unit("k0scontroller", "etcd", parent="k0s")),
        *inside("k0scontroller", "k0s", "kube-apiserver", "kube-scheduler", "konnectivity-server"),
    ],
    "rke2": [ETCD_POD, *static_pods(), *inside("rke2-server", "rke2", "kubelet", "containerd")],
    "microk8s": [
        member(unit("snap.microk8s.daemon-etcd", "etcd")),
        unit("snap.microk8s.daemon-kubelite", "kubelite"),
        unit("snap.microk8s.daemon-cluster-agent", "cluster-agent"),
    ],
    "talos": [
        member(Resident("etcd", "/podruntime/etcd")),
        Resident("kubelet", "/podruntime/kubelet"),
        Resident("containerd", "/podruntime/runtime"),
        *(Resident(name, f"/system/{name}") for name in ("apid", "trustd", "udevd")),
        *static_pods(),
    ],
    "openshift": [
        member(pod("openshift-etcd", "etcd-cp-1", "etcd", static=True)),
        pod("openshift-etcd", "etcd-cp-1", "cluster-etcd-operator", static=True),
        pod("openshift-oauth-apiserver", "oauth-65744b8455-lqhkt", "oauth-apiserver"),
        *static_pods("openshift-{}"),
        *(unit(name) for name in ("kubelet", "crio", "ovs-vswitchd")),
    ],
    "kops": [
        member(pod("kube-system", "etcd-manager-main-cp-1", "etcd", static=True)),
        pod("kube-system", "etcd-manager-events-cp-1", "etcd-manager", static=True),
        *(unit("protokube"), *static_pods(), *KUBELET),
    ],
    "rke": [member(docker("etcd")), *map(docker, ("kube-apiserver", "kubelet"))],
    "docker": [member(docker("etcd")), unit("docker", "dockerd")],
    "external": [
        member(unit("etcd")),
        unit("etcd-events", "etcd"),
        *map(unit, ("kube-apiserver", "kube-controller-manager", "haproxy", "keepalived")),
    ],
    "systemd": [
        member(unit("store", "etcd", parent="bash")),
        *inside("store", "bash", "tee"),
    ],
    "bitnami": [member(pod("shop", "db-0", "etcd")), pod("shop", "db-1", "etcd"), *KUBELET],
    "statefulset": [
        member(pod("tenant", "db-0", "etcd")),
        pod("tenant", "db-0", "metrics"),
        pod("tenant", "api-65744b8455-lqhkt", "kube-apiserver"),
        *inside("k3s", "k3s-server", "containerd"),
    ],
}
# etcd was started by hand, by cron, by a supervisor, or on a machine without a cgroup manager.
UNMANAGED = [
    *(
        [member(Resident("etcd", cgroup, parent="sh")), Resident("sh", cgroup)]
        for cgroup in (LOGIN, "/system.slice/cron.service", "/")
    ),
    [member(Resident("etcd", LOGIN)), Resident("tee", LOGIN)],
    [
        member(Resident("etcd", "/system.slice/apps.service/etcd")),
        Resident("supervisord", "/system.slice/apps.service/supervisor"),
    ],
]
OPERATING_SYSTEM = [
    unit("systemd-journald"),
    unit("ssh", "sshd"),
    unit("NetworkManager"),
    unit("systemd-networkd"),
]


def add_ons(name):
    """Return vital residents that only a fact gives away, and not their name."""
    return [
        pod("edge", f"{name}-cp-1", name, static=True, host_network=False),
        pod("kube-system", f"{name}-65744b8455-lqhkt", name),
        pod(f"{name}-system", f"{name}-0", name),
        pod("net", f"{name}-x2x4k", name, host_network=True),
        pod("storage", f"{name}-x2x4k", name, oom=-997),
        pod("monitoring", "watch-0", "etcdscope"),
    ]


def seen_only_on_the_host(name):
    return [
        unit(name, oom=-900),
        *inside(f"{name}-node", "kubelet", "mount"),
        unit(f"{name}-watch", "python3", is_etcdscope=True),
    ]


def ordinary(name):
    jobs = [
        unit(f"{name}-job", "rsync"),
        unit(f"{name}-job", "ssh"),
        docker(f"{name}-app"),
        Resident("cc1", "/user.slice/user-7.slice/session-9.scope"),
        Resident("make", "/"),
        pod("shop", f"{name}-65744b8455-lqhkt", "web"),
        pod("shop", f"{name}-28912345-x2x4k", "report"),
        pod("shop", f"{name}-0", "postgres", qos="", oom=-997),
    ]
    return [one._replace(vital=False) for one in jobs]


@st.composite
def nodes(draw, platform, *, on_host):
    """Draw all residents of a node. Each has a pid, and init comes first."""
    name = draw(UNHEARD_OF)
    own = PLATFORMS[platform] if platform else draw(st.sampled_from(UNMANAGED))
    others = [*own, *OPERATING_SYSTEM, *add_ons(name), *ordinary(name)]
    others += seen_only_on_the_host(name) if on_host else []
    if draw(st.booleans()):
        others = [one._replace(cgroup=_as_slices(one.cgroup)) for one in others]
    numbered = (
        one._replace(pid=ETCD_PID if one.is_member else pid) for pid, one in enumerate(others, 100)
    )
    return [Resident(draw(UNHEARD_OF), "/init.scope", pid=INIT_PID), *numbered]


def _as_slices(cgroup):
    """Return the path that the kubelet's systemd driver gives a container."""
    if not (found := re.fullmatch(r"/kubepods(/\w+)?/pod([\w-]+)/(\w+)", cgroup)):
        return cgroup
    parent = "kubepods" + (found[1] or "").replace("/", "-")
    slices = dict.fromkeys(("kubepods", parent, f"{parent}-pod{found[2].replace('-', '_')}"))
    return "".join(f"/{one}.slice" for one in slices) + f"/cri-containerd-{found[3]}.scope"


def harmed_by(steps, residents):
    """Return the residents that the steps throttle, stop or delete. An unknown command fails."""
    harmed = set()
    for step in steps:
        command = step.run.partition("   #")[0]
        if step.say.startswith("Find out"):
            assert re.fullmatch(_READS, command), step
        else:
            harmed |= _targets(command, residents) or _named(step.say, residents)
    return harmed


_READS = r"|(journalctl|ps|docker logs|(kubectl|oc) -n \S+ logs) [^;&|]*"


def _targets(command, residents):
    match command.split():
        case ["systemctl", "set-property", "--runtime", name, *_]:
            return {one for one in residents if name in one.cgroup.split("/")}
        case ["docker", "stop" | "update", *_, name]:
            return {one for one in residents if f"docker-{name}" in one.cgroup}
        case ["kill", *pids]:
            return {one for one in residents if str(one.pid) in pids}
        case [*_, "-n", namespace, "delete", "pod", name]:
            return {one for one in residents if one.pod[:2] == (namespace, name)}
    return set()


def _named(sentence, residents):
    """A platform without a shell has only the sentence."""
    words = {word.rstrip(",.") for word in sentence.split()}
    named = {
        one
        for one in residents
        if words & {one.comm, "/".join(one.pod[:2]), *one.cgroup.split("/")}
        or any(f"docker-{word}" in one.cgroup for word in words if len(word) == 12)
    }
    assert named, sentence
    return named
