"""Reads the client certificate with which the API server of this node connects to etcd."""

import socket
from collections.abc import Mapping
from pathlib import Path

from etcdscope.agent.sources.certificates import parse
from etcdscope.agent.sources.kubernetes.own_node import apiserver_certificate_file
from etcdscope.agent.sources.poll import Poll
from etcdscope.clients.etcd.certificates import read_certificate
from etcdscope.model.protocols import Schedule, Source
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal_kubernetes import APISERVER_CERTIFICATE, CERTIFICATE_PREFIX
from etcdscope.model.source import SourceName
from etcdscope.runtime.threads import in_thread


class ClientCertificateSource:
    """Reads the file in --etcd-certfile. Errors: never raised."""

    name = SourceName.APISERVER_CERTIFICATE
    schedule = Schedule(interval=60.0, timeout=4.0)

    def __init__(self, file: Path) -> None:
        self._file = file

    async def read(self, endpoint: str, at: float) -> Reading:
        poll = Poll(self.name, endpoint, at)
        try:
            certificate = parse(read_certificate(await in_thread(self._file.read_bytes)))
        except OSError as error:
            denied = isinstance(error, PermissionError)
            failure = Failure.PERMISSION_DENIED if denied else Failure.UNSUPPORTED
            return poll.failure(failure, f"cannot read {self._file}: {error.strerror}.")
        except ValueError:
            return poll.failure(Failure.UNSUPPORTED, f"{self._file} holds no certificate.")
        return poll.result([Observation(APISERVER_CERTIFICATE, certificate, str(self._file))])


def local_certificate_sources(root: Path = Path("/")) -> Mapping[str, Source]:
    """Return the source by its endpoint, or nothing if no API server here has a certificate."""
    file = apiserver_certificate_file(root)
    endpoint = CERTIFICATE_PREFIX + socket.gethostname().lower()
    return {endpoint: ClientCertificateSource(file)} if file else {}
