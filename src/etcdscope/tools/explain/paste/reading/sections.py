"""Selects etcd's logs in the output of `minikube logs` and `kubectl cluster-info dump`.

Both print the logs of all programs one after another, and the others would outvote etcd's.
"""

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import chain, groupby
from operator import itemgetter
from typing import Final

from etcdscope.clients.etcd.logs.files import first_timestamp
from etcdscope.inputs.chunks import CHUNK_BYTES, chunk_reader
from etcdscope.model.text.regex import regex

_HEAD_BYTES: Final = 1024
_MAX_BUFFERED_BYTES: Final = 16 * 2**20
_MINIKUBE: Final = regex(rb"==> (?:Audit|Last Start|Docker|CRI-O|containerd) <==")
_MINIKUBE_TITLE: Final = regex(rb"(?m)^(?:\* )?==> (.{1,200}) <==\r?\n(?:\* )?")
_DUMP: Final = regex(rb'"kind": "NodeList"')
_DUMP_TITLE: Final = regex(rb"==== (START|END) logs for container etcd of pod [^/ ]++/(\S++) ====")


def etcd_sections(chunks: Iterable[bytes], selected: Callable[[str], None]) -> Iterator[bytes]:
    """Yield etcd's sections, and pass their titles to ``selected``.

    Any other text, and one without a section of etcd, is passed on.
    """
    rest = filter(None, chunks)
    first = next(rest, b"")
    whole = chain([first], rest)
    if _MINIKUBE.search(first[:_HEAD_BYTES]):
        return _of_minikube(whole, selected)
    return _of_dump(whole, selected) if _DUMP.search(first[:_HEAD_BYTES]) else whole


def _of_minikube(chunks: Iterator[bytes], selected: Callable[[str], None]) -> Iterator[bytes]:
    """minikube prints the last lines of each container, in the order of the containers' IDs."""
    file = chunk_reader(chunks)
    text = file.read(_MAX_BUFFERED_BYTES)
    pieces = _MINIKUBE_TITLE.split(text)
    sections = zip(pieces[1::2], pieces[2::2], strict=True)
    logs = {title: log for title, log in sections if title.partition(b" ")[0] == b"etcd"}
    if not logs or len(text) == _MAX_BUFFERED_BYTES:
        yield text
        yield from iter(partial(file.read, CHUNK_BYTES), b"")
        return
    for title in sorted(logs, key=lambda title: first_timestamp(logs[title])):
        selected(title.decode(errors="replace"))
        yield logs[title].rstrip(b"* \r\n") + b"\n"


def _of_dump(chunks: Iterator[bytes], selected: Callable[[str], None]) -> Iterator[bytes]:
    """Without a pod of etcd, yield the Kubernetes objects with which the dump begins."""
    objects, has_etcd = bytearray(), False
    for pod, pieces in groupby(_by_pod(chunks), itemgetter(0)):
        if pod:
            has_etcd = True
            selected(pod.decode(errors="replace"))
            yield b"==> %s <==" % pod
        for _, text in pieces:
            if pod:
                yield text
            elif len(objects) < _MAX_BUFFERED_BYTES:
                objects += text
    if not has_etcd:
        selected("the Kubernetes objects, because no pod runs etcd")
        yield bytes(objects).partition(b"==== START logs")[0]


def _by_pod(chunks: Iterator[bytes]) -> Iterator[tuple[bytes, bytes]]:
    """Yield each piece of a dump with the name of its pod, which is empty unless that runs etcd."""
    file, pod = chunk_reader(chunks), b""
    while text := file.read(CHUNK_BYTES) + file.readline(CHUNK_BYTES):
        start = 0
        for title in _DUMP_TITLE.finditer(text):
            yield pod, text[start : title.start()]
            pod, start = title[2] if title[1] == b"START" else b"", title.end()
        yield pod, text[start:]
