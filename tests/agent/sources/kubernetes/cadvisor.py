"""The series of a node with two cores, as the kubelet's /metrics/cadvisor labels them."""

BUILD = "build-65744b8455-lqhkt"


def node_series(seconds, *, build_cores=1.8, build_writes=0.0, throttled=0.0):
    """Yield metric, labels and value after so many seconds. A pod has a series for its sum too."""
    root = {"container": "", "id": "/", "namespace": "", "pod": ""}
    cpu, written = "container_cpu_usage_seconds_total", "container_fs_writes_bytes_total"
    yield "machine_cpu_cores", {"boot_id": "1"}, 2
    yield cpu, root | {"cpu": "total"}, (build_cores + 0.15) * seconds
    yield written, root | {"device": "/dev/sda"}, (build_writes + 1e5) * seconds
    for namespace, pod, container, cores, writes in (
        ("kube-system", "etcd-cp-1", "etcd", 0.05, 1e5),
        ("shop", BUILD, "build", build_cores, build_writes),
    ):
        of_pod = {"container": "", "id": f"/kubepods/pod{pod}", "namespace": namespace, "pod": pod}
        own = of_pod | {"container": container, "id": f"/kubepods/pod{pod}/1"}
        for labels in (of_pod, own):
            yield cpu, labels | {"cpu": "total"}, cores * seconds
            yield written, labels | {"device": "/dev/sda"}, writes * seconds
        if container == "etcd" and throttled:
            yield "container_cpu_cfs_periods_total", own, 10 * seconds
            yield "container_cpu_cfs_throttled_periods_total", own, 10 * throttled * seconds


def memory_series(pods):
    """Yield the series of a node with 8 GiB. ``pods``: the GiB that each pod holds."""
    held = "container_memory_working_set_bytes"
    yield "machine_memory_bytes", {"boot_id": "1"}, 8 * 2**30
    yield held, {"id": "/"}, sum(pods.values()) * 2**30
    for pod, gib in pods.items():
        yield held, {"container": "main", "namespace": "shop", "pod": pod}, gib * 2**30


def page(seconds, *, memory=None, **load):
    lines = ["# TYPE container_cpu_usage_seconds_total counter"]
    series = (*node_series(seconds, **load), *(memory_series(memory) if memory else ()))
    for metric, labels, value in series:
        listed = ",".join(f'{name}="{text}"' for name, text in sorted(labels.items()))
        lines.append(f"{metric}{{{listed}}} {value} {1_736_152_702_701 + 1000 * seconds}")
    return "\n".join(lines) + "\n"
