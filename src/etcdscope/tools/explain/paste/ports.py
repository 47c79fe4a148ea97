"""Replaces etcd's usual ports in commands by those that the pasted text shows."""

from collections.abc import Iterable, Sequence
from typing import Final

from etcdscope.model.knowledge.place import CLIENT_PORT, PEER_PORT
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.outputs.rows import EtcdctlOutput, rows_of
from etcdscope.tools.explain.paste.ranking.ranks import RankedProblem
from etcdscope.tools.explain.paste.reading.evidence import PastedText

_USUAL: Final = frozenset({str(CLIENT_PORT), str(PEER_PORT)})
USUAL_PORT: Final = regex(rf"(?<=[: ])(?:{CLIENT_PORT}|{PEER_PORT})(?![\w.])")
_PORT: Final = regex(r":(\d{1,5})(?![\w.:\]])|:(\d{1,5})\]?$")
_PEER_URLS: Final = regex(r"\b(?:advertise-peer-urls|remote-peer-urls|initial-cluster)=(\S++)")
_CLIENT_URLS: Final = regex(r"\badvertise-client-urls=(\S++)")
_ABOUT_A_PEER: Final = regex(r"remote-peer-id|remote-member-id|rafthttp|\bpeer [0-9a-f]{12,16}\b")
_DIALED: Final = regex(r"dial tcp (\S{1,255}?:\d{1,5}): ")


def ports_in(
    text: PastedText, outputs: Sequence[EtcdctlOutput], problem: RankedProblem
) -> dict[str, str]:
    """Return what to write for each usual port that the text rules out."""
    members = rows_of(outputs, "members")
    lines = [line.full_text for line in text.lines if not line.is_prose]
    failed = (line.full_text for line in problem.lines if _ABOUT_A_PEER.search(line.full_text))
    peers = [address for line in failed for address in _DIALED.findall(line)] or [
        *(row["peer_addrs"] for row in members),
        *(urls for line in lines for urls in _PEER_URLS.findall(line)),
    ]
    clients = [
        *(row["client_addrs"] for row in members),
        *(urls for line in lines for urls in _CLIENT_URLS.findall(line)),
    ]
    return {
        str(PEER_PORT): _port_of(peers, "PEER_PORT"),
        str(CLIENT_PORT): _port_of(clients, "CLIENT_PORT"),
    }


def _port_of(urls: Iterable[str], placeholder: str) -> str:
    """A peer URL with the usual client port, or the reverse, is the mistake to correct."""
    ports = {"".join(port) for url in urls for port in _PORT.findall(url)}
    if not ports or ports & _USUAL:
        return ""
    return ports.pop() if len(ports) == 1 else placeholder
