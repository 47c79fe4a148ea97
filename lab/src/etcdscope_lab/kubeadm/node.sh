#!/bin/bash
# Process 1 of a node: gives it files of its own, and keeps containerd, kube-proxy and the kubelet running.
# usage: node.sh NAME FOLDER, in new network, mount, PID, IPC and UTS namespaces
set -eu
name=$1 folder=$2
hostname "$name"

# What the node writes stays in its folder.
for top in etc var root; do
  mkdir -p "$folder/$top" "$folder/.$top"
  mount -t overlay -o "lowerdir=/$top,upperdir=$folder/$top,workdir=$folder/.$top" none "/$top"
done
mount -t tmpfs none /run
for own in containerd kubelet; do
  mkdir -p "$folder/$own" "/var/lib/$own"
  mount --bind "$folder/$own" "/var/lib/$own"
done

# The kubelet sets these for the whole machine, unless they already have its values.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  path=${setting%=*}
  echo "${setting#*=}" >"/run/${path##*/}"
  [ ! -e "/proc/sys/$path" ] || mount --bind "/run/${path##*/}" "/proc/sys/$path"
done
mount --make-rshared /

echo 1 >/proc/sys/net/ipv4/ip_forward # of the node's network namespace
mkdir -p /etc/cni/net.d /etc/containerd /etc/kubernetes /root/.kube
ln -sf /etc/kubernetes/admin.conf /root/.kube/config
printf '127.0.0.1 localhost\n127.0.1.1 %s\n' "$name" >/etc/hosts
: >/run/resolv.conf
ln -sf /run/resolv.conf /etc/resolv.conf
cp "$folder/pods.conflist" /etc/cni/net.d/00-pods.conflist
cp "$folder/containerd.toml" /etc/containerd/config.toml

set +e
while :; do
  containerd >>"$folder/containerd.log" 2>&1
  sleep 1
done &
while :; do
  # The size of the conntrack table is a setting of the whole machine.
  [ ! -e /etc/kubernetes/admin.conf ] || kube-proxy --kubeconfig /etc/kubernetes/admin.conf \
    --cluster-cidr 10.244.0.0/16 --conntrack-max-per-core 0 --oom-score-adj 0 >>"$folder/kube-proxy.log" 2>&1
  sleep 1
done &
while :; do
  # etcd asks for a tenth of a core. That suffices on a node with cores of its own, but here it
  # would starve whenever another node starts an API server.
  for pid in $(pidof etcd); do
    group=$(sed -En 's/^[0-9]+:cpu(,cpuacct)?:(\/k8s\.io\/)/\2/p' "/proc/$pid/cgroup")
    [ -z "$group" ] || echo 2048 >"/sys/fs/cgroup/cpu$group/cpu.shares"
  done
  sleep 2
done &
while :; do
  # kubeadm writes kubeadm-flags.env last.
  if [ ! -e /run/kubelet.stopped ] && . /var/lib/kubelet/kubeadm-flags.env 2>/dev/null; then
    # shellcheck disable=SC2086
    kubelet --config /var/lib/kubelet/config.yaml --kubeconfig /etc/kubernetes/kubelet.conf \
      --bootstrap-kubeconfig /etc/kubernetes/bootstrap-kubelet.conf $KUBELET_KUBEADM_ARGS \
      >>"$folder/kubelet.log" 2>&1
  fi
  sleep 1
done
