"""Where a command can run in an imitation: on the node of a member, or on another host."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from etcdscope.model.text.addresses import hosts, is_address, is_local
from etcdscope_lab.network import CLIENT_PORT
from etcdscope_lab.platforms import Platform
from etcdscope_lab.running import LabCluster
from etcdscope_lab.spec import LabError

ELSEWHERE: Final = "elsewhere"
_PLACE_ELSEWHERE: Final = 252
# Shows the files below $0 on top of the machine's, read-only and to this command alone.
# Hides the processes in $1, which belong to other nodes.
_WITH_FILES: Final = """
for path in /etc /var/lib; do
    [ ! -d "$0$path" ] || mount -n -t overlay -o "lowerdir=$0$path:$path" overlay $path || exit
done
for pid in $1; do [ ! -d /proc/$pid ] || mount -n -t tmpfs hidden /proc/$pid; done
shift
exec "$@"
"""


@dataclass(frozen=True, slots=True)
class Host:
    """`prefix` runs a command there. `variables` are what an operator has to set to reach etcd."""

    address: str
    prefix: tuple[str, ...]
    variables: dict[str, str]

    def environment(self, inherited: Mapping[str, str]) -> dict[str, str]:
        others = {k: v for k, v in inherited.items() if not k.startswith("ETCDCTL_")}
        return others | self.variables


async def prepare_host(lab: LabCluster, name: str) -> Host:
    """`name` is that of a member, or ELSEWHERE."""
    platform = lab.spec.platform
    if platform is None:
        raise LabError("this lab has no nodes: start it with --like, or run the command directly")
    variables = {"ETCDCTL_USER": lab.login} if lab.login else {}
    if name == ELSEWHERE:
        place, root = _PLACE_ELSEWHERE, lab.directory / ELSEWHERE
        variables |= _connection(lab, _remote_endpoint(lab, platform))
    else:
        member = lab.member(name)
        place, root = member.place, member.root
        if not platform.manifest and platform.passed_in != "file":  # etcdscope reads those
            variables |= _connection(lab, member.client_url.replace(member.address, "127.0.0.1"))
    await lab.network.attach(place)
    _write_host_names(lab, platform, root / "etc/hosts")
    others = " ".join(str(one.pid) for one in lab.members if one.pid and one.name != name)
    mounts = ("unshare", "--mount", "sh", "-c", _WITH_FILES, str(root), others)
    prefix = (*lab.network.inside(place), *mounts)
    return Host(lab.network.address(place), prefix, variables)


def _remote_endpoint(lab: LabCluster, platform: Platform) -> str:
    if platform.service:
        return f"http://{platform.service}:{CLIENT_PORT}"
    needs_tunnel = is_local(platform.flags.get("advertise-client-urls", ""))
    return lab.members[0].grpc_url if needs_tunnel else lab.members[0].client_url


def _connection(lab: LabCluster, endpoint: str) -> dict[str, str]:
    variables = {"ETCDCTL_ENDPOINTS": endpoint}
    if files := lab.certificates:
        variables["ETCDCTL_CACERT"] = str(files.ca)
        variables["ETCDCTL_CERT"] = str(files.cert)
        variables["ETCDCTL_KEY"] = str(files.key)
    return variables


def _write_host_names(lab: LabCluster, platform: Platform, path: Path) -> None:
    lines = ["127.0.0.1 localhost\n"]
    for member in lab.members:
        urls = member.node(platform).flags.get("advertise-client-urls", "").split(",")
        lines += [f"{member.address} {name}\n" for name in hosts(urls) if not is_address(name)]
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(lines))
