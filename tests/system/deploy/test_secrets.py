"""Whatever the user configures is in a Secret, which the built-in role `view` cannot read."""

import json
import shutil
import tomllib
from dataclasses import fields

import pytest
from tests.system.deploy.objects import (
    CHART,
    KUSTOMIZE,
    chart,
    configuration,
    helm,
    kustomized,
    pod,
    pods,
    read,
    started,
)

from etcdscope.cli.commands.serve_settings import Agent
from etcdscope.cli.configuration.receiver_settings import KINDS, ROUTED_KINDS
from etcdscope.cli.configuration.tables import key_of
from etcdscope.cli.flags.access import Cluster

pytestmark = pytest.mark.etcd  # runs real programs

MARKER = "s3cr3t"
SCHEMA = json.loads((CHART / "values.schema.json").read_text())
SET_BY_THE_CHART = SCHEMA["properties"]["config"]["properties"]["agent"]["properties"]


def marked(*kinds):
    """Return every setting of these kinds. Any of them may hold a URL with a password."""
    keys = (key_of(one.name) for kind in kinds for one in fields(kind))
    return {key: f"https://user:{MARKER}@host/{MARKER}/{key}" for key in keys}


def readable(objects):
    """Return all but the data of Secrets, as text."""
    return json.dumps([one | {"data": None} if one["kind"] == "Secret" else one for one in objects])


def test_no_setting_flag_or_variable_of_the_chart_is_outside_a_secret():
    agent, cluster = marked(Agent, *KINDS), marked(Cluster)
    config = {
        "agent": {key: text for key, text in agent.items() if key not in SET_BY_THE_CHART},
        "clusters": {"prod": cluster},
        "receivers": {"team": marked(*ROUTED_KINDS)},
    }
    flags = [f"--{key}={text}" for key, text in (agent | cluster).items()]
    flags += ["--password", MARKER, "-n", MARKER, f"-n{MARKER}"]
    variables = {f"ETCDSCOPE_{key.upper().replace('-', '_')}": text for key, text in agent.items()}
    variables |= {"HTTPS_PROXY": f"http://user:{MARKER}@proxy:3128", "ETCDCTL_PASSWORD": MARKER}
    job = {"enabled": True, "extraArgs": flags}
    values = {
        "image": {"repository": "etcdscope"},
        "config": config,
        "extraArgs": flags,
        "env": [{"name": name, "value": text} for name, text in variables.items()],
        "backup": job | {"claim": "backups"},
        "defrag": job,
        "serviceMonitor": {"enabled": True},
    }

    objects = read(helm("template", "etcdscope", CHART, values=values).stdout)

    assert MARKER not in readable(objects) + chart(values).notes
    assert tomllib.loads(configuration(objects)) == config
    assert len(pods(objects)) == 3
    for spec in pods(objects):
        arguments, environ = started(objects, spec)
        assert arguments[-len(flags) :] == flags
        assert variables.items() <= environ.items()


def test_the_users_references_and_dollar_signs_keep_their_meaning():
    host = {"name": "HOST", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIP"}}}
    proxy = {"name": "HTTPS_PROXY", "value": f"http://u:{MARKER}$$(HOST)$x$@$(HOST):3128"}
    values = {"env": [host, proxy], "extraArgs": ["--webhook=$(HTTPS_PROXY)/\n'\"", "$(UNKNOWN)"]}

    objects = chart({"configSecret": "own"} | values).objects

    arguments, environ = started(objects, pod(objects))
    assert environ["HTTPS_PROXY"] == f"http://u:{MARKER}$(HOST)$x$@<status.hostIP>:3128"
    assert arguments[-2:] == [f"--webhook={environ['HTTPS_PROXY']}/\n'\"", "$(UNKNOWN)"]
    assert MARKER not in readable(objects)


@pytest.mark.parametrize("folder", ["base", "overlays/kubeadm", "overlays/fleet"])
def test_nothing_that_kustomize_puts_outside_a_secret_depends_on_the_configuration(
    folder, tmp_path
):
    copy = shutil.copytree(KUSTOMIZE, tmp_path / "kustomize") / folder
    text = "".join(f'{key} = "{value}"\n' for key, value in marked(Agent, *KINDS).items())
    (copy / "etcdscope.toml").write_text(text)

    objects = kustomized(copy)

    assert configuration(objects) == text
    assert readable(objects) == readable(kustomized(KUSTOMIZE / folder))
