"""logs."""

import shlex
from contextlib import AsyncExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated

from cyclopts import Parameter

from etcdscope.cli.flags.access import Cluster, Output
from etcdscope.cli.terminal.output import notice, write_json


def logs(
    *files: Annotated[
        str,
        Parameter(
            help="Log file, which may be compressed: FILE, NAME=FILE, or - for standard input."
            " Or a support bundle, as a folder or an archive."
            " Default: the logs of etcd's pods, from this control-plane node or with --kubeconfig.",
            allow_leading_hyphen=True,
        ),
    ],
    json: Annotated[bool, Parameter(help="Print JSON.", negative="")] = False,
    cluster: Cluster = Cluster(),
    output: Output = Output(),
) -> int:
    """Summarize members' logs: elections, slow disks, slow requests by client, new messages."""
    from etcdscope.clients.etcd.errors import SettingsError

    if flags := [file for file in files if file.startswith("-") and file != "-"]:
        raise SettingsError(f"logs has no option {flags[0]}; see etcdscope logs --help.")
    if files:
        return _show(files, json=json, output=output)
    if not cluster.given:
        from etcdscope.agent.sources.kubernetes.own_node import local_log_files

        if not (kept := local_log_files()):
            raise SettingsError("logs: name a file, - for standard input, or --kubeconfig FILE.")
        named = tuple(f"{_name_of(file, several=len(kept) > 1)}={file}" for file in kept)
        explain = f"etcdscope explain {kept[-1]}"
        return _show(named, json=json, output=output, explain=explain)
    from etcdscope.cli.process.running import run

    output.open_log()
    with TemporaryDirectory(prefix="etcdscope-") as folder:
        files, explain, place = run(_of_pods(cluster, Path(folder)))
        return _show(files, json=json, output=output, explain=explain, place=place)


def _name_of(file: Path, *, several: bool) -> str:
    """The kubelet writes NAMESPACE_POD_UID/etcd/N.log, where N counts the container's starts."""
    pod = file.parents[1].name.split("_")[1]
    return f"{pod} (start {file.stem})" if several else pod


async def _of_pods(cluster: Cluster, folder: Path) -> tuple[tuple[str, ...], str, str]:
    """Save the logs of etcd's pods; return the files, what explains one of them, and the place.

    Errors: SettingsError, if there are none.
    """
    from etcdscope.agent.sources.kubernetes.pod_logs import save_logs
    from etcdscope.agent.wiring.access import route_to
    from etcdscope.cli.configuration.settings import settings_of
    from etcdscope.clients.etcd.errors import SettingsError
    from etcdscope.runtime.clock import SystemClock

    settings, notices = settings_of(cluster)
    notice(*notices)
    async with AsyncExitStack() as stack:
        route = await route_to(settings, SystemClock(), stack)
        pods = {pod.name: pod for pod in route.found.pods.values()} if route.found else {}
        if route.kubernetes is None or not pods:
            raise SettingsError("logs: Kubernetes shows no pods of etcd; name a log file.")
        saved, failures = await save_logs(route.kubernetes.client, pods.values(), folder)
    notice(*failures)
    if not saved:
        raise SettingsError("logs: no pod of etcd has a log that can be read.")
    pod = next(iter(pods.values()))
    place = settings.runs_in or pod.platform
    kubectl = shlex.join(("kubectl", *route.kubernetes.client.kubectl_flags))
    explain = f"{kubectl} -n {pod.namespace} logs POD | etcdscope explain"
    return tuple(saved), explain + f" --runs-in {place}" * bool(place), place


def _show(
    files: tuple[str, ...], *, json: bool, output: Output, explain: str = "", place: str = ""
) -> int:
    from etcdscope.cli.terminal.read_progress import with_progress
    from etcdscope.tools.logs.command import add_files
    from etcdscope.tools.logs.digest import LogDigest

    digest = LogDigest(explain) if explain else LogDigest()
    add_files(digest, *files, place=place, progress=with_progress)
    if json:
        from etcdscope.tools.logs.objects import objects

        write_json(objects(digest))
    else:
        from etcdscope.tools.logs import text

        output.write(lambda width: text.logs(digest, width=width))
    return 0
