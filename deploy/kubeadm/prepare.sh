#!/bin/bash
# Creates what the agent needs in a kubeadm cluster before Helm or kustomize installs it: the namespace, two
# Secrets and, without a storage class, a volume on this node. See docs/deploy.md.
#
# Run it as root on a control-plane node. Run it again to renew the client certificate.
set -euo pipefail
umask 077

# Never another context: the certificate belongs to this node's cluster.
export KUBECONFIG=/etc/kubernetes/admin.conf
ca=/etc/kubernetes/pki/etcd/ca
token=/etc/kubernetes/etcdscope-token
history=/var/lib/etcdscope-history

fail() {
  echo "$1" >&2
  exit 1
}

kubectl() { command kubectl --namespace etcdscope "$@"; }

# Prints a field of an object, or nothing if the object does not exist.
field() { kubectl get "$1" --ignore-not-found --output "jsonpath={$2}"; }

create_certificate() {
  openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=etcdscope \
    -keyout "$scratch/tls.key" -out "$scratch/tls.csr" &&
    openssl x509 -req -in "$scratch/tls.csr" -CA $ca.crt -CAkey $ca.key -set_serial "0x$(openssl rand -hex 16)" \
      -days 365 -extfile <(echo extendedKeyUsage=clientAuth) -out "$scratch/tls.crt"
}

create_volume() {
  local node hostname
  node=$(openssl x509 -in /var/lib/kubelet/pki/kubelet-client-current.pem -noout -subject -nameopt multiline |
    sed -n 's/.*system:node://p')
  hostname=$(field "node/$node" '.metadata.labels.kubernetes\.io/hostname')
  [ -n "$hostname" ] || fail "The cluster has no node $node, which the kubelet's certificate names."
  install --directory --owner 65532 --group 65532 --mode 0750 $history
  kubectl create --filename - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: etcdscope-history}
spec:
  capacity: {storage: $(df --output=size --block-size=1M $history | tr -dc 0-9)Mi}
  accessModes: [ReadWriteOnce]
  claimRef: {namespace: etcdscope, name: data-etcdscope-0}
  local: {path: $history}
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: ["$hostname"]}]
END
}

case "$*" in
"" | --yes) ;;
*) fail "usage: prepare.sh [--yes]" ;;
esac
for file in $KUBECONFIG $ca.crt $ca.key; do
  [ -r "$file" ] || fail "Cannot read $file. Run this as root on a control-plane node of kubeadm that runs etcd."
done
for program in kubectl openssl; do
  type -P $program >/dev/null || fail "$program is not on PATH."
done

has_token=$(field secret/etcdscope-token .metadata.name)
has_certificate=$(field secret/etcdscope-etcd-client .metadata.name)
classes=$(kubectl get storageclasses --output name)
claim=$(field persistentvolumeclaim/data-etcdscope-0 .status.phase)
volume=$(field persistentvolume/etcdscope-history .status.phase)

echo "Plan:"
echo "- Create the namespace etcdscope if it is missing, and enforce the restricted Pod Security Standard in it."
echo "- $([ "$has_token" ] && echo Keep || echo Create) the Secret etcdscope-token, and save a copy of the token in $token."
echo "- $([ "$has_certificate" ] && echo Replace || echo Create) the Secret etcdscope-etcd-client:" \
  "a certificate with full access to etcd, for one year."
if [ "$volume" = Released ]; then
  storage=reuse
  echo "- Make the volume etcdscope-history available again, with the history that it has."
elif [ "$volume" ] || [ "$claim" = Bound ]; then
  storage=keep
  echo "- Keep the volume of the history."
elif [ "$classes" ]; then
  storage=keep
  echo "- Create no volume, because the cluster has a storage class. If none is the default, set persistence.storageClass."
else
  storage=create
  echo "- Create the volume etcdscope-history in $history on this node, because the cluster has no storage class."
fi
if [ $# = 0 ]; then
  read -r -p "Continue? [y/N] " answer || answer=
  [[ $answer =~ ^[Yy]([Ee][Ss])?$ ]] || fail "Nothing was changed. To continue without this question, add --yes."
fi

scratch=$(mktemp --directory --tmpdir=/run)
trap 'rm -rf "$scratch"' EXIT
said=$(create_certificate 2>&1) || fail "$said"

kubectl apply --server-side --force-conflicts --field-manager etcdscope-prepare --filename - <<END
apiVersion: v1
kind: Namespace
metadata:
  name: etcdscope
  labels:
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
END

if [ -z "$has_token" ]; then
  openssl rand -hex 32 | tr -d '\n' | kubectl create secret generic etcdscope-token --from-file=token=/dev/stdin
fi
field secret/etcdscope-token .data.token | base64 --decode >"$scratch/token"
[ -s "$scratch/token" ] || fail "The Secret etcdscope-token has no key named token."
install --mode 0600 "$scratch/token" $token

# On the server's side, because kubectl would otherwise copy the key into an annotation.
kubectl create secret generic etcdscope-etcd-client --dry-run=client --output yaml \
  --from-file=ca.crt=$ca.crt --from-file="$scratch/tls.crt" --from-file="$scratch/tls.key" |
  kubectl apply --server-side --force-conflicts --filename -

case $storage in
create) create_volume ;;
reuse) kubectl patch persistentvolume etcdscope-history --patch '{"spec": {"claimRef": {"uid": null, "resourceVersion": null}}}' ;;
esac
echo "The cluster is prepared. The token for the web UI is in $token."
