#!/bin/bash
# Creates what the agent needs in a kubeadm cluster before Helm or kustomize installs it: the namespace, two
# Secrets and, without a storage class, a volume on this node and on one other. See docs/deploy.md.
#
# Run it as root on a control-plane node. Run it again to renew the client certificate, or after you have
# added or replaced a node.
set -euo pipefail
umask 077

# Never another context: the certificate belongs to this node's cluster.
export KUBECONFIG=/etc/kubernetes/admin.conf
ca=/etc/kubernetes/pki/etcd/ca
token=/etc/kubernetes/etcdscope-token
history=/var/lib/etcdscope-history
volumes=(etcdscope-history etcdscope-history-1)

fail() {
  echo "$1" >&2
  exit 1
}

kubectl() { command kubectl --namespace etcdscope "$@"; }
kube_system() { command kubectl --namespace kube-system "$@"; }

# Prints a field of an object, or nothing if the object does not exist.
field() { kubectl get "$1" --ignore-not-found --output "jsonpath={$2}"; }

create_certificate() {
  openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=etcdscope \
    -keyout "$scratch/tls.key" -out "$scratch/tls.csr" &&
    openssl x509 -req -in "$scratch/tls.csr" -CA $ca.crt -CAkey $ca.key -set_serial "0x$(openssl rand -hex 16)" \
      -days 365 -extfile <(echo extendedKeyUsage=clientAuth) -out "$scratch/tls.crt"
}

# Prints the ready control-plane nodes, this one first.
ready_nodes() {
  echo "$this_node"
  kubectl get nodes --selector node-role.kubernetes.io/control-plane --no-headers |
    awk -v this="$this_node" '$2 ~ /^Ready/ && $1 != this {print $1}'
}

volume_hostname() {
  field "persistentvolume/${volumes[$1]}" \
    '.spec.nodeAffinity.required.nodeSelectorTerms[0].matchExpressions[?(@.key=="kubernetes.io/hostname")].values[0]'
}

# Sets storage[N] to what the volume of agent N needs, and nodes[N] to its node.
plan_volume() {
  local name=${volumes[$1]} phase claim
  phase=$(field "persistentvolume/$name" .status.phase)
  claim=$(field "persistentvolumeclaim/data-etcdscope-$1" .status.phase)
  storage[$1]=keep
  if [ "${hostnames[$1]}" ] && [ -z "${nodes[$1]}" ]; then
    choose_node "$1" move "Delete the volume $name, whose node ${hostnames[$1]} has left the cluster, and create an empty one"
  elif [ "$phase" = Released ]; then
    storage[$1]=reuse
    echo "- Make the volume $name available again, with the history that it has."
  elif [ "$phase" ] || [ "$claim" = Bound ]; then
    echo "- Keep the volume of the history of etcdscope-$1."
  elif [ "$classes" ]; then
    echo "- Create no volume for etcdscope-$1, because the cluster has a storage class." \
      "If none is the default, set persistence.storageClass."
  else
    choose_node "$1" create "Create the volume $name"
  fi
  if [ "${nodes[$1]}" != "$this_node" ] && is_ready "${nodes[$1]}"; then
    echo "- Run a short pod in kube-system that creates $history on ${nodes[$1]} if it is missing."
  fi
}

# Plans an action for the volume of agent N, on a node that the other agent does not use.
choose_node() {
  nodes[$1]=$(awk -v taken="${nodes[1 - $1]}" '$1 != taken {print; exit}' <<<"$ready")
  if [ "${nodes[$1]}" ]; then
    storage[$1]=$2
    echo "- $3 in $history on ${nodes[$1]}."
  else
    echo "- Create no volume for etcdscope-$1, because no other control-plane node is ready."
  fi
}

is_ready() { [ "$1" ] && grep --quiet --fixed-strings --line-regexp -- "$1" <<<"$ready"; }

# On another node, the kubelet creates the directory for a pod. etcd's image is already there.
create_directory() {
  local pod=etcdscope-prepare image
  if [ "$1" = "$this_node" ]; then
    [ -d $history ] || install --directory --owner 65532 --group 65532 --mode 0750 $history
    return
  fi
  image=$(kube_system get "pod/etcd-$1" --output 'jsonpath={.spec.containers[0].image}')
  kube_system delete pod $pod --ignore-not-found
  kube_system create --filename - <<END
apiVersion: v1
kind: Pod
metadata: {name: $pod}
spec:
  nodeName: "$1"
  restartPolicy: Never
  hostNetwork: true
  automountServiceAccountToken: false
  containers:
    - name: prepare
      image: "$image"
      imagePullPolicy: IfNotPresent
      command: [etcd, --version]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: history, mountPath: /history, readOnly: true}]
  volumes: [{name: history, hostPath: {path: $history, type: DirectoryOrCreate}}]
END
  kube_system wait pod/$pod --for 'jsonpath={.status.phase}=Succeeded' --timeout 3m ||
    fail "Cannot create $history on $1. This says why: kubectl -n kube-system describe pod $pod"
  kube_system delete pod $pod
}

# The StatefulSet creates the claim and the pod again.
delete_volume() {
  kubectl delete --ignore-not-found "persistentvolumeclaim/data-etcdscope-$1" "pod/etcdscope-$1"
  kubectl delete persistentvolume "${volumes[$1]}"
}

create_volume() {
  local hostname
  hostname=$(field "node/${nodes[$1]}" '.metadata.labels.kubernetes\.io/hostname')
  [ -n "$hostname" ] || fail "The cluster has no node ${nodes[$1]}."
  kubectl create --filename - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: ${volumes[$1]}}
spec:
  capacity: {storage: $(df --output=size --block-size=1M /var/lib | tr -dc 0-9)Mi}
  accessModes: [ReadWriteOnce]
  claimRef: {namespace: etcdscope, name: data-etcdscope-$1}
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
this_node=
if [ -z "$classes" ] || [ "$(volume_hostname 0)" ]; then
  this_node=$(openssl x509 -in /var/lib/kubelet/pki/kubelet-client-current.pem -noout -subject -nameopt multiline |
    sed -n 's/.*system:node://p')
fi
ready=$(ready_nodes)
for agent in 0 1; do
  hostnames[agent]=$(volume_hostname $agent)
  nodes[agent]=$(kubectl get nodes --selector "kubernetes.io/hostname=${hostnames[agent]}" --output 'jsonpath={.items[*].metadata.name}')
done

echo "Plan:"
echo "- Create the namespace etcdscope if it is missing, and enforce the restricted Pod Security Standard in it."
echo "- $([ "$has_token" ] && echo Keep || echo Create) the Secret etcdscope-token, and save a copy of the token in $token."
echo "- $([ "$has_certificate" ] && echo Replace || echo Create) the Secret etcdscope-etcd-client:" \
  "a certificate with full access to etcd, for one year."
plan_volume 0
plan_volume 1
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

for agent in 0 1; do
  # A new machine with the name of a lost one lacks the directory too.
  if is_ready "${nodes[agent]}"; then
    create_directory "${nodes[agent]}"
  fi
  case ${storage[agent]} in
  create) create_volume $agent ;;
  move)
    delete_volume $agent
    create_volume $agent
    ;;
  reuse) kubectl patch persistentvolume "${volumes[agent]}" --patch '{"spec": {"claimRef": {"uid": null, "resourceVersion": null}}}' ;;
  esac
done
echo "The cluster is prepared. The token for the web UI is in $token."
