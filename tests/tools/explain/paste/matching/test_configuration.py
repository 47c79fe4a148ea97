"""Words such as "timeout" and "failure" in a configuration report no problem."""

import pytest

from etcdscope.tools.explain.answers import answer_text

MANIFEST = """\
root@cp-1:~# cat /etc/kubernetes/manifests/etcd.yaml
apiVersion: v1
kind: Pod
metadata:
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://10.0.0.1:2379
  name: etcd
spec:
  containers:
  - image: registry.k8s.io/etcd:3.5.21-0
    livenessProbe:
      failureThreshold: 8
      httpGet:
        path: /health?exclude=NOSPACE&serializable=true
      timeoutSeconds: 15
    resources: {}
    command:
    - etcd
    - --advertise-client-urls=https://10.0.0.1:2379
    - --cert-file=/etc/kubernetes/pki/etcd/server.crt
    - --client-cert-auth=true
    - --data-dir=/var/lib/etcd
    - --experimental-initial-corrupt-check=true
    - --initial-cluster=cp-1=https://10.0.0.1:2380
    - --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379
"""
FILE = """\
# An election of etcd fails after this timeout.
election-timeout: 1000
data-dir:
discovery:
initial-cluster: 'a=http://localhost:2380'
listen-peer-urls: http://localhost:2380
cipher-suites: [
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
]
peer-transport-security:
  auto-tls: false
"""
VARIABLES = 'ETCD_DATA_DIR="/var/lib/etcd"\nETCD_ELECTION_TIMEOUT=1000\nETCD_SNAPSHOT_COUNT=10000\n'


@pytest.mark.parametrize(
    ("text", "remark"),
    [
        (MANIFEST, "etcdscope knows of no conflict"),
        (FILE, "etcdscope knows of no conflict"),
        ("\ufeff" + FILE.replace("\n", "\r\n"), "etcdscope knows of no conflict"),
        (MANIFEST + "    - --auto-tls\n", "--auto-tls has no effect"),
        (MANIFEST + "    - --config-file=/etc/etcd.yaml\n", "With --config-file"),
        (MANIFEST + "    - --discovery-srv=example.com\n", "Only one of"),
        (FILE + "  cert-file: /peer.crt\n", "--peer-cert-file does not protect"),
        (FILE + "auto-compaction-mode: periodic\n", "--auto-compaction-mode has no effect"),
        (VARIABLES + "ETCD_HEARTBEAT_INTERVAL=500\n", "etcd does not start"),
    ],
    ids=lambda text: text[-25:].strip(),
)
def test_settings_are_answered_as_settings(text, remark):
    assert answer_text(text).says.startswith(f"These are settings of etcd. {remark}")


def test_a_failure_beside_the_settings_is_not_overlooked():
    assert answer_text(MANIFEST + "status:\n  message: the frobnicator failed\n").name != "settings"
