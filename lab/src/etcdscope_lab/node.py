"""One member on an imitated platform: its flags, the files of its node, and its relays."""

import json
import sys
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import yaml

from etcdscope_lab import relay_process
from etcdscope_lab.certificates import Certificates
from etcdscope_lab.network import CLIENT_PORT
from etcdscope_lab.platforms import Platform
from etcdscope_lab.programs import numbers

# Tunnels from a member's address to its listeners, which may be on its loopback interface.
GRPC_TUNNEL_PORT: Final = 12379
HTTP_TUNNEL_PORT: Final = 12382
# etcd's client port while the relay that changes Status has the usual one.
_MOVED_PORT: Final = 22379
_HTTP_URLS: Final = "listen-client-http-urls"
_TLS_FILES: Final = ("trusted-ca-file", "cert-file", "key-file")
_TLS_SECTIONS: Final = {"": "client-transport-security", "peer-": "peer-transport-security"}


@dataclass(frozen=True, slots=True)
class LabNode:
    """The node of a member. Its files are below `root`."""

    platform: Platform
    name: str
    address: str
    root: Path
    version: str
    status_as: str | None
    certificates: Certificates | None

    @property
    def flags(self) -> dict[str, str]:
        """The platform's flags that this version of etcd knows."""
        flags = {name: self._filled(value) for name, value in self.platform.flags.items()}
        version = numbers(self.version)
        if version < (3, 4, 26) or (3, 5) <= version < (3, 5, 8):
            flags.pop(_HTTP_URLS, None)
        return flags

    def install(self, program: Sequence[str], flags: Mapping[str, str]) -> list[str]:
        """Write the files of the node, and return the command that starts etcd."""
        platform = self.platform
        flags = {**flags, **self._link_certificates()}
        if platform.manifest:
            self._path(platform.manifest).write_text(self._manifest(flags))
        if self.status_as:
            urls = flags["listen-client-urls"]
            flags["listen-client-urls"] = urls.replace(f":{CLIENT_PORT}", f":{_MOVED_PORT}")
        if platform.passed_in == "file":
            path = self._path(platform.config_file)
            path.write_text(_configuration(flags))
            return [*program, f"--config-file={path}"]
        if platform.passed_in == "environment":
            variables = _variables(flags)
            if platform.config_file:
                self._path(platform.config_file).write_text("\n".join(variables) + "\n")
            return ["env", *variables, *program]
        return [*program, *_arguments(flags)]

    def relay_command(self) -> list[str]:
        flags = self.flags
        http_port = urlsplit(flags.get(_HTTP_URLS, "")).port or CLIENT_PORT
        relays: list[dict[str, Any]] = [
            {"hosts": [self.address], "port": GRPC_TUNNEL_PORT, "to": CLIENT_PORT},
            {"hosts": [self.address], "port": HTTP_TUNNEL_PORT, "to": http_port},
        ]
        if self.status_as:
            if http_port == CLIENT_PORT:  # the gateway must see the caller's own certificate
                relays[1]["to"] = _MOVED_PORT
            files = self.certificates
            urls = flags["listen-client-urls"].split(",")
            relays.append(
                {
                    "hosts": [urlsplit(url).hostname for url in urls],
                    "port": CLIENT_PORT,
                    "to": _MOVED_PORT,
                    "versions": (self.version, self.status_as),
                    "tls": asdict(files) if files else None,
                }
            )
        return [sys.executable, "-I", "-S", relay_process.__file__, json.dumps(relays, default=str)]

    def _filled(self, template: str) -> str:
        return template.format(address=self.address, name=self.name)

    def _path(self, on_node: str) -> Path:
        path = self.root / self._filled(on_node).lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        return path

    def _link_certificates(self) -> dict[str, str]:
        """Return the flags that name the links."""
        files, paths = self.certificates, self.platform.tls
        if not files or not paths:
            return {}
        links = [self._path(path) for path in paths]
        for link, file in zip(links, (files.ca, files.cert, files.key), strict=True):
            link.unlink(missing_ok=True)
            link.symlink_to(file)
        return dict(zip(_TLS_FILES, map(str, links), strict=True))

    def _manifest(self, flags: Mapping[str, str]) -> str:
        platform = self.platform
        if platform.passed_in == "file":
            flags = {"config-file": platform.config_file}
        command = ["etcd", *(word.replace(str(self.root), "") for word in _arguments(flags))]
        if platform.passed_in == "script":
            command = ["/bin/sh", "-c", self._openshift_script(command)]
        container = {"name": "etcd", "image": f"etcd:{self.version}", "command": command}
        pod = {"metadata": {"name": "etcd"}, "spec": {"containers": [container]}}
        return yaml.safe_dump({"apiVersion": "v1", "kind": "Pod", **pod})

    def _openshift_script(self, command: Sequence[str]) -> str:
        """Its script names neither the node's address nor the peers, and has the pod's paths."""
        script = " \\\n  ".join(w for w in command if not w.startswith("--initial-cluster"))
        script = script.replace(f"//{self.address}:", f"//${{NODE_{self.name}_IP}}:")
        return "exec " + script.replace("static-pod-resources/etcd-certs", "static-pod-certs")


def _arguments(flags: Mapping[str, str]) -> list[str]:
    return [f"--{name}={value}" for name, value in flags.items()]


def _variables(flags: Mapping[str, str]) -> list[str]:
    return [f"ETCD_{name.upper().replace('-', '_')}={value}" for name, value in flags.items()]


def _configuration(flags: Mapping[str, str]) -> str:
    """Return the YAML for --config-file."""
    settings: dict[str, object] = {name: _typed(value) for name, value in flags.items()}
    settings["initial-cluster-token"] = flags["initial-cluster-token"]  # can look like a number
    settings["enable-grpc-gateway"] = True  # for the lab; with a file, etcd 3.4 has it off
    for prefix, section in _TLS_SECTIONS.items():
        names = (*_TLS_FILES, "client-cert-auth")
        settings[section] = {name: settings.pop(prefix + name) for name in names}
    return yaml.safe_dump(settings)


def _typed(value: str) -> object:
    return int(value) if value.isdecimal() else {"true": True, "false": False}.get(value, value)
