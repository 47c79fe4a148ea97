"""The API server's client certificate, from the files of a node to the finding."""

import time
from datetime import timedelta

import pytest
import yaml

from etcdscope.agent.sources.kubernetes.client_certificate import local_certificate_sources
from etcdscope.core.detect.families.kubernetes.apiserver_certificate import (
    apiserver_certificate_expiring,
    apiserver_certificate_invalid,
)
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window
from etcdscope_lab.certificates import Authority


async def results_on(root):
    container = {
        "name": "kube-apiserver",
        "command": ["kube-apiserver", "--etcd-certfile=/pki/a.crt"],
    }
    pod = {"metadata": {"name": "kube-apiserver"}, "spec": {"containers": [container]}}
    (manifests := root / "etc/kubernetes/manifests").mkdir(parents=True)
    (manifests / "kube-apiserver.yaml").write_text(yaml.dump(pod))
    ((endpoint, source),) = local_certificate_sources(root).items()
    reading = await source.read(endpoint, time.time())
    window = slide(Window(), [reading], reading.ended)
    detectors = apiserver_certificate_expiring, apiserver_certificate_invalid
    return [result for detector in detectors for result in detector.evaluate(window)]


@pytest.mark.parametrize(
    ("days", "expected"),
    [(31, []), (29, ["expiring warning"]), (2, ["expiring critical"]), (-1, ["invalid critical"])],
)
async def test_the_certificate_is_reported_from_a_month_before_its_end(tmp_path, days, expected):
    Authority(tmp_path / "pki").issue("a", (), timedelta(days=days))

    reported = [f"{one.detector} {one.severity!s}" for one in await results_on(tmp_path)]

    assert reported == [f"apiserver-certificate-{one}" for one in expected]


@pytest.mark.parametrize(("text", "why"), [(None, "No such file"), ("", "holds no certificate")])
async def test_an_unreadable_file_is_a_blind_spot(tmp_path, text, why):
    (tmp_path / "pki").mkdir()
    if text is not None:
        (tmp_path / "pki/a.crt").write_text(text)

    (spot,) = await results_on(tmp_path)

    assert why in spot.why


def test_another_machine_has_no_such_source(tmp_path):
    assert not local_certificate_sources(tmp_path)
