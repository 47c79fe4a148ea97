"""A pod that writes to etcd's volume until etcd is slow, on the node of `steps.py`."""

import json
import re
import tempfile
from contextlib import asynccontextmanager
from pathlib import Path

from tests.system.kubeadm.image import TAG
from tests.system.kubeadm.three_nodes.on_call import WORKSTATION

from etcdscope_lab.children import end, run, spawn
from etcdscope_lab.faults.cgroups import Cgroup
from etcdscope_lab.faults.neighbours import VOLUME_BYTES_PER_SECOND, disk_number

BLAMED = re.compile(r"pod shop/log-shipper-\w+-\w+ is keeping the disk of")
# The volume's file must be on a real disk, which the node's folder is not.
DISK = Path("/var/tmp")
# More requests than the 128 that a loop device queues, so that those of etcd wait for a place.
WRITER = """
import itertools, mmap, os, threading, time

def write(number):
    file, block = os.open("/volume/log", os.O_WRONLY | os.O_DIRECT), mmap.mmap(-1, 1 << 17)
    for _ in itertools.count():
        os.pwrite(file, block, number << 17)

while not os.path.exists("/volume/log"):
    time.sleep(0.1)
for number in range(176):
    threading.Thread(target=write, args=(number,)).start()
"""


async def move_etcd_to_a_volume(admin):
    """Return the number of the device. It disappears with the node."""
    with tempfile.NamedTemporaryFile(prefix="etcdscope-lab-", dir=DISK) as image:
        await run(("mkfs.ext4", "-q", "-b", "4096", "-O", "^has_journal", image.name, "1G"))
        device = (await run(("losetup", "--find", "--show", "--direct-io=on", image.name))).strip()
    try:
        await admin.run(
            "kill -STOP $(pidof kubelet)\n"
            "pid=$(pidof etcd); kill -KILL $pid; tail --pid $pid -s 0.1 -f /dev/null\n"
            f"mkdir /var/lib/volume; mount -o noinit_itable {device} /var/lib/volume\n"
            "mkdir /var/lib/volume/logs; cp -a /var/lib/etcd /var/lib/volume\n"
            "mount --bind /var/lib/volume/etcd /var/lib/etcd\n"
            "kill -CONT $(pidof kubelet)"
        )
    finally:
        await run(("losetup", "--detach", device))
    await admin.until("pidof etcd; kubectl get --raw /readyz")
    await admin.run("systemctl restart kubelet")  # cAdvisor names the devices that it knows
    return (await admin.run("mountpoint --fs-devno /var/lib/volume")).strip()


async def start_log_shipper(admin, volume):
    """Run the Deployment, and limit the volume's speed so that the machine's disk stays usable."""
    labels = {"app": "log-shipper"}
    container = {
        "name": "ship",
        "image": TAG,
        "command": ["python", "-c", WRITER],
        "securityContext": {"runAsUser": 0},
        "volumeMounts": [{"name": "volume", "mountPath": "/volume"}],
    }
    pod = {
        "containers": [container],
        "volumes": [{"name": "volume", "hostPath": {"path": "/var/lib/volume/logs"}}],
        "tolerations": [{"key": "node-role.kubernetes.io/control-plane"}],
        "terminationGracePeriodSeconds": 1,
    }
    template = {"metadata": {"labels": labels}, "spec": pod}
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "log-shipper", "namespace": "shop"},
        "spec": {"selector": {"matchLabels": labels}, "template": template},
    }
    await admin.run("kubectl get namespace shop || kubectl create namespace shop")
    await admin.run("kubectl apply -f -", answer=json.dumps(deployment))
    await admin.until("kubectl -n shop rollout status deployment/log-shipper --timeout=30s")
    path = "{.items[0].status.containerStatuses[0].containerID}"
    container_id = await admin.run(f"kubectl -n shop get pods -o jsonpath='{path}'")
    cgroup = Cgroup(f"k8s.io/{container_id.strip().removeprefix('containerd://')}")
    cgroup.limit_disk(disk_number(DISK), "write_bps", VOLUME_BYTES_PER_SECOND)
    # With cgroups v1, Linux counts the writes to a device only once it has some limit.
    cgroup.limit_disk(volume, "read_bps", VOLUME_BYTES_PER_SECOND)
    await admin.run(
        "cd /var/lib/volume/logs; dd if=/dev/zero of=new bs=1M count=32 conv=fsync; mv new log"
    )


@asynccontextmanager
async def steady_writes(admin):
    """An idle node writes only every other second, which is too rarely to judge its disk."""
    pki = "/etc/kubernetes/pki/etcd"
    login = f"--cacert {pki}/ca.crt --cert {pki}/server.crt --key {pki}/server.key"
    put = f"etcdctl --endpoints 127.0.0.1:2379 {login} put /load x"
    loop = f"while [ ! -e /run/writes.stopped ]; do {put} & sleep 0.3; done"
    writer = await spawn((*admin.node.enter, "bash", "-c", loop), lab_id="writes")
    try:
        yield
    finally:
        await admin.run("touch /run/writes.stopped")
        await end(writer)


async def check_from_a_workstation(admin):
    kubeconfig = admin.node.folder / "workstation.conf"
    await admin.run(f"cp /etc/kubernetes/admin.conf {kubeconfig}")
    check = f"KUBECONFIG={kubeconfig} kubectl etcdscope check --json || true"
    output = await run((*WORKSTATION, "sh", "-c", check))
    admin.log(f"$ {check}\n{output}")
    return json.loads(output)


async def a_pod_that_starves_etcd_is_named(admin):
    address = await admin.run(
        "kubectl -n etcdscope get pod etcdscope-0 -o jsonpath={.status.podIP}"
    )
    ask_agent = admin.curl(f"http://{address}:2390/api/v1/clusters/prod/check")
    volume = await move_etcd_to_a_volume(admin)
    await admin.until(f"""{ask_agent} | grep '"role":"leader"'""")

    async with steady_writes(admin):
        await start_log_shipper(admin, volume)
        await _name_and_remove_the_pod(admin)


async def _name_and_remove_the_pod(admin):
    assert "serverTLSBootstrap" not in await admin.run("cat /var/lib/kubelet/config.yaml")
    checked = await check_from_a_workstation(admin)
    assert BLAMED.search(checked["incidents"][0]["title"]), checked

    named = await admin.notified(lambda event: BLAMED.search(event.get("title", "")))
    assert "(Deployment log-shipper) writes" in named["summary"], named

    await admin.run(named["runbook"][0]["run"])

    await admin.notified(
        lambda event: (event["event"], event["incident"]) == ("closed", named["incident"])
    )
