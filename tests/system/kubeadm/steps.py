"""Follows docs/deploy.md in the sandbox. Each step continues where the one before has ended.

usage: python -m tests.system.kubeadm.steps FOLDER IMAGE LOGS [STEP...]
"""

import asyncio
import json
import re
import sys
import time
from contextlib import suppress
from pathlib import Path

from tests.system.kubeadm.administrator import TOKEN, Administrator, Failed
from tests.system.kubeadm.busy_neighbour import a_pod_that_starves_etcd_is_named
from tests.system.kubeadm.manual import blocks, replaced

from etcdscope_lab.children import end, run, spawn
from etcdscope_lab.kubeadm.cluster import machines
from etcdscope_lab.spec import LabError

KUBECTL = "kubectl -n etcdscope"
POD_READY = f"{KUBECTL} wait pod/etcdscope-0 --for=condition=Ready --timeout=30s"
CLUSTER = "api/v1/clusters/prod"
NODE_PORT = 32390
# The only controllers need no election, and would exit whenever etcd is slow or down.
NO_ELECTION = {"extraArgs": [{"name": "leader-elect", "value": "false"}]}


async def the_script_changes_nothing_without_consent(admin):
    prepare = blocks("Install on kubeadm")[0].strip()

    output = await admin.run(f"! {prepare}", answer="n\n")

    assert "Nothing was changed" in output
    assert "etcdscope" not in await admin.run("kubectl get namespaces,persistentvolumes")


async def three_commands_lead_to_a_monitored_cluster(admin):
    prepare, install, forward = blocks("Install on kubeadm")
    assert "No resources" in await admin.run("kubectl get storageclasses")

    await admin.run(prepare, answer="y\n")
    admin.notes = await admin.run(replaced(install, "https://alerts.example/etcd", admin.webhook))
    forwarding = await spawn((*admin.node.enter, "sh", "-c", f"exec {forward}"), lab_id="forward")
    try:
        await _until_monitored(admin, "http://127.0.0.1:2390")
        assert "<html" in await admin.run("curl -fsS http://127.0.0.1:2390/")
        assert "401" in await admin.run(f"! curl -fsS http://127.0.0.1:2390/{CLUSTER}")
    finally:
        await end(forwarding)

    assert "enforce=restricted" in await admin.run("kubectl get namespace etcdscope --show-labels")
    assert "PodSecurity" not in admin.notes
    await admin.run(f'test "$({_from_notes(admin, "base64decode")})" = "$(cat {TOKEN})"')


async def an_outage_is_notified_and_shown_without_the_api_server(admin):
    assert admin.node.address in await admin.run(_from_notes(admin, "NODE:"))
    address = (await admin.run(_from_notes(admin, "ADDRESS:"))).split()[-1]
    await admin.run(blocks("The web UI during an outage")[0])
    await admin.until(f"iptables-save -t nat | grep -e '--dport {NODE_PORT}'")
    known = len(admin.notifications)

    # The kubelet would restart etcd at once.
    await admin.run("kill -STOP $(pidof kubelet); kill -KILL $(pidof etcd)")
    page = await admin.notified(
        lambda event: event not in admin.notifications[:known] and _is_outage(event)
    )

    assert "nothing can be deployed" in page["impact"], page
    assert "not affected" not in page["impact"], page
    assert "add --kubernetes" not in await admin.run("! etcdscope check --verbose")
    admin.incident = page["incident"]
    await admin.run(f"! {KUBECTL} get secret etcdscope-token --request-timeout=5s")
    for shown in (
        await admin.get(f"http://{address}:2390/{CLUSTER}"),
        await admin.get_from_workstation(f"{_node_port(admin)}/{CLUSTER}"),
    ):
        assert shown["level"] == "critical", shown

    await admin.run("kill -CONT $(pidof kubelet)")
    await admin.notified(
        lambda event: (event["event"], event["incident"]) == ("closed", admin.incident)
    )
    await admin.until("kubectl get --raw /readyz")


async def the_history_survives_the_pod(admin):
    uid = f"{KUBECTL} get pod etcdscope-0 -o jsonpath={{.metadata.uid}}"
    before = await admin.until(uid)

    await admin.run(f"{KUBECTL} delete pod etcdscope-0")
    await admin.until(POD_READY)
    await _until_monitored(admin, _node_port(admin))

    assert await admin.run(uid) != before
    await _assert_outage_in_history(admin)


async def only_who_can_enter_the_pod_can_silence(admin):
    silence, print_token = blocks("Silences")[0].splitlines()
    silences = f"{_node_port(admin)}/api/v1/silences"

    await admin.run(silence)

    assert "new disk" in await admin.run(admin.curl(silences))
    assert "403" in await admin.run(f"! {admin.curl(silences)} --json {{}}")
    await admin.run(f'curl -fsS -H "Authorization: Bearer $({print_token})" {silences}')


async def the_agent_serves_tls_with_values_from_its_secret(admin):
    """It ends with the values of the installation."""
    await admin.run(
        "cd $(mktemp -d); openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes"
        " -subj /CN=etcdscope -addext subjectAltName=DNS:localhost -keyout tls.key -out tls.crt\n"
        f"cp tls.crt ca.crt; {KUBECTL} create secret generic etcdscope-tls --from-file=."
    )
    more = "--set 'extraArgs={--external-url=https://$(SITE)/s3cr3t}'"
    more += " --set 'env[0].name=SITE,env[0].value=etcd.example'"
    rolled_out = f"{KUBECTL} rollout status statefulset/etcdscope --timeout=30s"
    in_pod = f"{KUBECTL} exec etcdscope-0 --"

    await admin.run(f"{blocks('TLS')[0].strip()} {more}")
    await admin.until(rolled_out)

    await admin.run(blocks("Silences")[0].splitlines()[0])
    assert "https://etcd.example/s3cr3t" in await admin.run(f"{in_pod} cat /proc/1/cmdline")
    assert "s3cr3t" not in await admin.run(f"{KUBECTL} get all,configmaps -o yaml")
    await admin.run("helm -n etcdscope rollback etcdscope")
    await admin.until(rolled_out)


async def the_cronjob_saves_a_backup_that_restores(admin):
    schedule, run_once = blocks("Schedule backups")
    await admin.run("kubectl create configmap saved-by-the-cronjob")

    await admin.run(schedule)
    verified = await admin.run(run_once)

    assert "All keys and values match" in verified
    report = await admin.run("etcdscope backup verify /var/backups/etcd --json")
    assert json.loads(report)["status"] == "sound"
    await admin.run("grep -q configmaps/default/saved-by-the-cronjob /var/backups/etcd/*prod*.db")


async def the_printed_commands_bring_back_a_deleted_namespace(admin):
    await admin.run("kubectl create namespace shop; kubectl -n shop create configmap prices")
    await admin.run("kubectl delete namespace shop")
    note = await admin.notified(lambda event: event["cause"] == "namespace-deleted")
    save, undelete = (step["run"] for step in note["runbook"])

    await admin.run(f"cd $(mktemp -d); {save}; {undelete} --yes")

    await admin.run("kubectl -n shop get configmap prices")


async def the_defragmentation_job_finds_the_cluster(admin):
    await admin.run(
        "helm upgrade etcdscope deploy/helm/etcdscope -n etcdscope --reuse-values"
        " --set defrag.enabled=true\n"
        f"{KUBECTL} create job first-defrag --from=cronjob/etcdscope-defrag"
    )

    ended = await admin.until(f"{KUBECTL} get job first-defrag | grep -E 'Complete|Failed'")

    said = await admin.run(f"{KUBECTL} logs job/first-defrag")
    assert "Complete" in ended, said


async def the_script_repairs_a_pending_pod_and_replaces_only_the_certificate(admin):
    prepare, install, _ = blocks("Install on kubeadm")
    certificate = f"{KUBECTL} get secret etcdscope-etcd-client -o jsonpath='{{.data.tls\\.crt}}'"
    token = f"sha256sum {TOKEN}"
    before = await admin.run(certificate), await admin.run(token)
    await admin.run(f"helm uninstall etcdscope -n etcdscope\n{KUBECTL} delete pvc data-etcdscope-0")
    await admin.until("kubectl get persistentvolume etcdscope-history | grep Released")
    install = replaced(install, "https://alerts.example/etcd", admin.webhook)
    await admin.run(replaced(install, " --wait", ""))
    await admin.until(f"{KUBECTL} get pod etcdscope-0 -o yaml | grep 'unbound.*VolumeClaim'")

    await admin.run(prepare, answer="y\n")
    await admin.until(POD_READY)
    await admin.run(blocks("The web UI during an outage")[0])
    await _until_monitored(admin, _node_port(admin))

    assert await admin.run(certificate) != before[0]
    assert await admin.run(token) == before[1]
    await _assert_outage_in_history(admin)


async def an_audit_with_only_a_kubeconfig_finds_the_plain_secrets(admin):
    kubeconfig = admin.node.folder / "workstation.conf"
    await admin.run(f"cp /etc/kubernetes/admin.conf {kubeconfig}")

    audit = f"etcdscope audit --json --kubeconfig {kubeconfig} --command-timeout 60s || true"
    report = json.loads(await run(("sh", "-c", audit)))

    (check,) = (one for one in report["checks"] if one["id"] == "secrets-encrypted")
    assert check["status"] == "fail", check
    assert "no --encryption-provider-config on the API server of cp-1" in check["evidence"]


STEPS = (
    the_script_changes_nothing_without_consent,
    three_commands_lead_to_a_monitored_cluster,
    an_outage_is_notified_and_shown_without_the_api_server,
    the_history_survives_the_pod,
    the_cronjob_saves_a_backup_that_restores,
    the_printed_commands_bring_back_a_deleted_namespace,
    the_defragmentation_job_finds_the_cluster,
    the_script_repairs_a_pending_pod_and_replaces_only_the_certificate,
    an_audit_with_only_a_kubeconfig_finds_the_plain_secrets,
    only_who_can_enter_the_pod_can_silence,
    the_agent_serves_tls_with_values_from_its_secret,
    a_pod_that_starves_etcd_is_named,
)
# These can be run by their names, since they need only the installation.
SEPARATE_STEPS = {"busy-neighbour": a_pod_that_starves_etcd_is_named}


def _node_port(admin):
    return f"http://{admin.node.address}:{NODE_PORT}"


def _from_notes(admin, word):
    """Return the command in Helm's notes that has this word."""
    (command,) = re.findall(rf"^  (kubectl .*{word}.*)$", admin.notes, re.MULTILINE)
    return command


def _is_outage(event):
    is_open = event["event"] != "closed" and event["severity"] == "critical"
    return is_open and event["cause"] in {"quorum-lost", "member-down"}


async def _until_monitored(admin, url):
    """Wait until the agent sees the member lead. A busy machine may cause warnings."""
    await admin.until(f"""{admin.curl(f"{url}/{CLUSTER}")} | grep '"role":"leader"'""")


async def _assert_outage_in_history(admin):
    stored = await admin.get(f"{_node_port(admin)}/{CLUSTER}/incidents/{admin.incident}")
    assert {"opened", "closed"} <= {entry["event"] for entry in stored["story"]}, stored


async def _keep_logs(admin, logs):
    with suppress(Failed, LabError, TimeoutError):
        await admin.run(
            f"tail -vn 200 /var/log/pods/*/*/*.log >{logs}/pods.log\n"
            "kubectl get events,pods,persistentvolumes -A --request-timeout=20s"
        )


async def main(folder, image, logs, names):
    chosen = [SEPARATE_STEPS[name] for name in names]
    steps = (three_commands_lead_to_a_monitored_cluster, *chosen) if chosen else STEPS
    began = time.monotonic()
    print("starting the node", flush=True)
    async with machines(folder, "one-node", count=1) as cluster:
        await cluster.install({"controllerManager": NO_ELECTION, "scheduler": NO_ELECTION}, {})
        (node,) = cluster.nodes
        await node.until("iptables-save -t nat | grep default/kubernetes:https")
        await node.import_images(image)
        with (logs / "commands.log").open("w") as transcript:
            admin = Administrator(node, transcript)
            try:
                async with admin.receiving():
                    for step in steps:
                        name = step.__name__.replace("_", " ")
                        print(f"{time.monotonic() - began:4.0f} s  {name}", flush=True)
                        await step(admin)
            finally:
                await _keep_logs(admin, logs)


if __name__ == "__main__":
    asyncio.run(main(*map(Path, sys.argv[1:4]), sys.argv[4:]))
