"""How a command or a client of etcdscope connects to a lab."""

from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.channel import MAX_RESPONSE_BYTES
from etcdscope.clients.etcd.settings import Security
from etcdscope.clients.net.endpoint import parse_endpoint
from etcdscope_lab.cluster import Lab


def security_of(lab: Lab) -> Security:
    given = lab.certificates
    cacert, cert, key = (given.ca, given.cert, given.key) if given else (None, None, None)
    return Security(cacert, cert, key, user="root" if lab.password else "", password=lab.password)


def flags_of(lab: Lab, endpoint: str = "") -> list[str]:
    """Return the connection flags for etcdscope and etcdctl, with a single endpoint."""
    security = security_of(lab)
    values = {
        name: getattr(security, name) for name in ("cacert", "cert", "key", "user", "password")
    }
    values["endpoints"] = endpoint or next(m.client_url for m in lab.members if m.running)
    return [f"--{name}={value}" for name, value in values.items() if value]


def caller_of(lab: Lab, endpoint: str = "") -> Caller:
    url = endpoint or next(m.client_url for m in lab.members if m.running)
    return Caller(parse_endpoint(url), security_of(lab), 30.0, MAX_RESPONSE_BYTES)
