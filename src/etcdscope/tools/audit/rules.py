"""The checks of the audit, with their numbers in the CIS Kubernetes Benchmark and their fixes."""

from typing import Final

from msgspec import Struct

CIS_EDITION: Final = "1.12"


class AuditRule(Struct, frozen=True):
    """One requirement. ``cis`` is empty if the benchmark has no such item."""

    id: str
    cis: str
    title: str
    fix: str


_RESTART: Final = " Restart one member at a time."
_REWRITE: Final = "kubectl get secrets -A -o json | kubectl replace -f -"
_RULES: Final = (
    AuditRule(
        "client-tls",
        "2.1",
        "Client ports use TLS",
        "Set --cert-file and --key-file, and add an https:// client URL. Move all clients to it,"
        " then remove the http:// URLs." + _RESTART,
    ),
    AuditRule(
        "client-cert-auth",
        "2.2",
        "Client ports require a certificate",
        "Give every client a certificate first, or it is locked out. Then set --client-cert-auth"
        " and --trusted-ca-file." + _RESTART,
    ),
    AuditRule(
        "client-auto-tls",
        "2.3",
        "Client ports have no self-signed certificate",
        "Replace --auto-tls by --cert-file and --key-file from a CA that clients trust." + _RESTART,
    ),
    AuditRule(
        "peer-tls",
        "2.4",
        "Peer ports use TLS",
        "Set --peer-cert-file, --peer-key-file and --peer-trusted-ca-file on all members. Then"
        " change each peer URL to https://, in the member list and in the flags." + _RESTART,
    ),
    AuditRule(
        "peer-cert-auth",
        "2.5",
        "Peer ports require a certificate",
        "Give every member a peer certificate from one CA first. Then set --peer-client-cert-auth"
        " and --peer-trusted-ca-file." + _RESTART,
    ),
    AuditRule(
        "peer-auto-tls",
        "2.6",
        "Peer ports have no self-signed certificate",
        "Replace --peer-auto-tls by --peer-cert-file, --peer-key-file and --peer-trusted-ca-file."
        " Changed members reject the others, so plan for a short outage.",
    ),
    AuditRule(
        "separate-ca",
        "2.7",
        "etcd does not share a CA with Kubernetes",
        "Create a CA for etcd and add it to the trusted CA files of the members and API servers."
        " Reissue their etcd certificates, then remove the Kubernetes CA from these files."
        + _RESTART,
    ),
    AuditRule(
        "tls-version",
        "",
        "Ports refuse old TLS versions",
        "Set --tls-min-version (etcd 3.4.25, 3.5.8 and later). etcd itself refuses TLS 1.1 and"
        " older: if a port accepts them, configure the proxy in front of it.",
    ),
    AuditRule(
        "key-strength",
        "",
        "Certificates have strong keys and signatures",
        "Reissue the certificate with ECDSA P-256 or at least RSA 2048, signed with SHA-256.",
    ),
    AuditRule(
        "certificate-expiry",
        "",
        "Certificates are valid and do not expire soon",
        "Renew the certificate. etcd loads the new files at the next handshake.",
    ),
    AuditRule(
        "authentication",
        "",
        "Anonymous clients cannot read keys",
        "Give every client credentials first. Then require client certificates"
        " (--client-cert-auth), or create a root user and run etcdctl auth enable.",
    ),
    AuditRule(
        "pprof",
        "",
        "Profiling endpoints are off",
        "Remove --enable-pprof, and --log-level=debug, which also enables them." + _RESTART,
    ),
    AuditRule(
        "known-vulnerabilities",
        "",
        "The version has no published vulnerability",
        "Use --skip with the id of an advisory that does not apply, that your vendor has patched,"
        " or that no release fixes yet. Otherwise upgrade etcd."
        " To see whether the cluster is ready, run"
        " etcdscope upgrade --to VERSION",
    ),
    AuditRule(
        "manifest-permissions",
        "1.1.7",
        "The pod manifest has mode 600 or stricter",
        "Run chmod 600 on the manifest.",
    ),
    AuditRule(
        "manifest-owner",
        "1.1.8",
        "The pod manifest belongs to root",
        "Run chown root:root on the manifest.",
    ),
    AuditRule(
        "data-dir-permissions",
        "1.1.11",
        "The data directory has mode 700 or stricter",
        "Run chmod 700 on the directory.",
    ),
    AuditRule(
        "data-dir-owner",
        "1.1.12",
        "The data directory belongs to an unprivileged etcd user",
        "Create a user etcd and run chown -R etcd:etcd on the directory. First make sure that etcd"
        " runs as that user or as an unrestricted root, or it cannot open its data.",
    ),
    AuditRule(
        "pki-owner",
        "1.1.19",
        "Certificates and keys belong to root or to etcd's user",
        "Run chown on the file, with the user that etcd runs as.",
    ),
    AuditRule(
        "certificate-permissions",
        "1.1.20",
        "Certificate files have mode 644 or stricter",
        "Run chmod 644 on the file.",
    ),
    AuditRule(
        "key-permissions",
        "1.1.21",
        "Private keys have mode 600 or stricter",
        "Make etcd's user the owner of the file, then run chmod 600 on it. Replace the key if"
        " others may have read it.",
    ),
    AuditRule(
        "secrets-encrypted",
        "1.2.27",
        "Kubernetes Secrets are encrypted at rest",
        "Set --encryption-provider-config on all API servers and back up its keys. Rewrite all"
        f" Secrets ({_REWRITE}). Wait ten minutes, until the API server has compacted the old"
        " revisions. Older backups keep the plaintext. Erase it from the free pages:"
        " etcdscope defrag --min-free-ratio 0 --min-free 0",
    ),
    AuditRule(
        "encryption-provider",
        "1.2.28",
        "Secrets are encrypted with aescbc, kms or secretbox",
        "Add kms or secretbox to the EncryptionConfiguration of all API servers, then make it the"
        f" first provider. Keep the old one until you have rewritten all Secrets: {_REWRITE}",
    ),
)
RULES: Final = {rule.id: rule for rule in _RULES}
