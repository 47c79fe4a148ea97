"""The commands below `lab`."""

import os
import sys
from typing import TYPE_CHECKING, Annotated, Literal

from cyclopts import Parameter

from etcdscope.cli.flags.access import Output
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope_lab.platforms import PLATFORMS
from etcdscope_lab.spec import Distance, LabSpec, LoadSpec, Rights, StatusVersion

if TYPE_CHECKING:
    from etcdscope_lab.status import LabStatus

Json = Annotated[bool, Parameter(help="Print JSON.", negative="")]
LabName = Annotated[str, Parameter(name="--name", help="Name of the lab, if several run.")]


def up(
    *,
    members: Annotated[int, Parameter(help="Number of members, 1 to 9.")] = 3,
    etcd: Annotated[
        str | None, Parameter(help="Version of etcd, e.g. 3.4; default: any that is available.")
    ] = None,
    like: Annotated[
        str,
        Parameter(help=f"Imitate how a platform sets up etcd: {', '.join(PLATFORMS)}. Needs root."),
    ] = "",
    rights: Annotated[
        Rights | None,
        Parameter(help="Turn authentication on, and provide a user with these rights."),
    ] = None,
    status_as: Annotated[
        StatusVersion | None,
        Parameter(help="With --like and etcd 3.5: report this version in Status, and no quota."),
    ] = None,
    network: Annotated[
        Literal["auto", "loopback", "namespaces"],
        Parameter(
            help="How the members are connected. Network faults need namespaces, which require"
            " root."
        ),
    ] = "auto",
    tls: Annotated[
        bool, Parameter(help="Use TLS with generated certificates.", negative="")
    ] = False,
    quota: Annotated[str | None, Parameter(help="Database quota, e.g. 64MiB.")] = None,
    load: Annotated[
        float,
        Parameter(
            help="Writes per second, in addition to watches and leases. 0 disables all load."
        ),
    ] = 50.0,
    distance: Annotated[
        str,
        Parameter(
            help="One-way delay between this host and the members, in ms. 60+20 means 60 ms with"
            " 20 ms of jitter."
        ),
    ] = "",
    loss: Annotated[
        float, Parameter(help="Packet loss between this host and the members, in percent.")
    ] = 0.0,
    name: LabName = "default",
    json: Json = False,
    output: Output = Output(),
) -> int:
    """Start a cluster that runs until `lab down`."""
    from etcdscope_lab import remote

    spec = LabSpec(
        members=members,
        version=etcd,
        network=network,
        tls=tls,
        quota_bytes=_bytes(quota) if quota else None,
        load=LoadSpec(rate=load) if load else None,
        distance=Distance.read(distance, loss),
        auth=rights is not None,
        rights=rights or "root",
        like=like.lower(),
        status_as=status_as,
    )
    return _show(remote.up(spec, name=name), output, json=json)


def status(*, name: LabName = "default", json: Json = False, output: Output = Output()) -> int:
    """Show the members, faults and load of a running lab."""
    from etcdscope_lab import remote

    return _show(remote.status(name=name), output, json=json)


def run(
    where: Annotated[str, Parameter(help="A member, such as m1, or `elsewhere`.")],
    /,
    *command: Annotated[str, Parameter(help="The command, after `--`.")],
    name: LabName = "default",
) -> int:
    """Run a command with the network and files of a node: `lab run m1 -- etcdscope check`."""
    from etcdscope_lab import remote

    if not command:
        raise SettingsError(f"Name a command: etcdscope lab run {where} -- etcdscope check")
    host = remote.host(where, name=name)
    os.execvpe(host.prefix[0], [*host.prefix, *command], host.environment(os.environ))  # noqa: S606


def fault(
    kind: Annotated[str, Parameter(help="Name of the fault; `lab faults` lists them.")],
    member: Annotated[
        str | None, Parameter(help="Target: m1, leader, follower, majority, …")
    ] = None,
    *options: Annotated[str, Parameter(help="Options of the fault, as name=value.")],
    name: LabName = "default",
    json: Json = False,
) -> int:
    """Inject a fault: `lab fault kill leader`, `lab fault slow-disk leader delay_s=0.5`."""
    from etcdscope_lab import remote

    if member and "=" in member:
        return fault(kind, None, member, *options, name=name, json=json)
    given = dict(_option(option) for option in options)
    injected = remote.fault(kind, member=member, options=given, name=name)
    if json:
        _print(injected)
        return 0
    targets = f" on {', '.join(injected.members)}" if injected.members else ""
    sys.stdout.write(
        f"{injected.number}  {injected.name}{targets};"
        f" undo it with: etcdscope lab heal {injected.number}\n"
    )
    return 0


def heal(
    number: Annotated[int | None, Parameter(help="Number of the fault; default: all.")] = None,
    *,
    name: LabName = "default",
    json: Json = False,
    output: Output = Output(),
) -> int:
    """Undo one fault or all, and wait until the cluster is healthy."""
    from etcdscope_lab import remote

    return _show(remote.heal(number, name=name), output, json=json)


def down(*, name: LabName = "default") -> int:
    """Stop a lab and remove its files."""
    from etcdscope_lab import remote

    remote.down(name=name)
    sys.stdout.write("The lab is stopped and removed.\n")
    return 0


def faults(*, json: Json = False, output: Output = Output()) -> int:
    """List all faults with their targets, options and requirements."""
    from etcdscope_lab.faults import FAULTS

    kinds = tuple(FAULTS.values())
    if json:
        from etcdscope_lab.text import fault_objects

        _print(fault_objects(kinds))
        return 0
    from etcdscope.output.terminal.console import open_console, print_lines, width_of
    from etcdscope_lab.text import fault_lines

    console = open_console(colour=output.color)
    print_lines(console, fault_lines(kinds, width_of(console)))
    return 0


def _show(status: "LabStatus", output: Output, *, json: bool) -> int:
    if json:
        _print(status)
        return 0
    from etcdscope.output.terminal.console import open_console, print_lines, width_of
    from etcdscope_lab.text import status_lines

    console = open_console(colour=output.color)
    print_lines(console, status_lines(status, width_of(console)))
    return 0


def _print(value: object) -> None:
    import msgspec

    sys.stdout.write(msgspec.json.encode(value, enc_hook=str).decode() + "\n")


def _option(text: str) -> tuple[str, str]:
    option, sign, value = text.partition("=")
    if not sign:
        raise SettingsError(f"{text}: options are written name=value.")
    return option, value


def _bytes(text: str) -> int:
    units = {"B": 1, "K": 2**10, "M": 2**20, "G": 2**30, "KiB": 2**10, "MiB": 2**20, "GiB": 2**30}
    number = text.rstrip("BKMGi")
    unit = text[len(number) :].strip() or "B"
    if not number.strip().isdecimal() or unit not in units:
        raise SettingsError(f"--quota {text}: write 64MiB, or a number of bytes.")
    return int(number) * units[unit]
