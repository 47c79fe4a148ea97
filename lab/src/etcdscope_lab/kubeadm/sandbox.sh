#!/bin/bash
# Process 1 of the sandbox: mounts the cgroups again, so that only its own are visible.
# usage: sandbox.sh PROGRAM [ARGUMENT...], in new cgroup, network, mount and PID namespaces
set -eu
ip link set lo up

mounts=$(grep -E '^\S+ /sys/fs/cgroup\S* cgroup2? ' /proc/self/mounts)
while read -r _ path type options _; do
  umount "$path"
  mount -t "$type" -o "$(sed -E 's/,release_agent=[^,]*//' <<<"$options")" none "$path"
done <<<"$mounts"

# In version 2, a cgroup passes controllers on only while it has no process of its own.
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
  mkdir /sys/fs/cgroup/init
  echo $$ >/sys/fs/cgroup/init/cgroup.procs
fi
exec "$@"
