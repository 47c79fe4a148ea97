# The manifest of `kubectl krew install`; build.sh fills in the words between @ signs.
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: etcdscope
spec:
  version: v@VERSION@
  shortDescription: Reports what is wrong with etcd, why, and what to do
  description: |
    Checks the etcd of a cluster with a kubeconfig alone: quorum, members, disks, quota and API
    servers. If you have no client certificate for etcd, the plugin runs etcdctl in etcd's pods.
  caveats: |
    Needs Linux and Python 3.11 or later with its venv module. The first run installs the libraries.
    If a permission is missing, the plugin prints the RBAC rule that grants it.
  platforms:
  - selector:
      matchLabels:
        os: linux
    uri: @URI@
    sha256: @SHA256@
    bin: kubectl-etcdscope
