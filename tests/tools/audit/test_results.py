"""Advisories by version, exit codes, the output formats, and wrong arguments."""

import re
from pathlib import Path

import pytest
from tests.core.detect.windows import window

from etcdscope.cli import main
from etcdscope.model.knowledge.releases import releases
from etcdscope.model.signal import AUTH_ON, AUTH_REVISION
from etcdscope.model.values.kubernetes import APISERVER, StaticPod
from etcdscope.tools.audit.advisories import assess_version, unused_features
from etcdscope.tools.audit.encryption import assess_flags
from etcdscope.tools.audit.member import MemberAuditor
from etcdscope.tools.audit.policy import AuditPolicy, skipped_ids
from etcdscope.tools.audit.report import Assessment, check_of, report_of
from etcdscope.tools.audit.rules import RULES
from etcdscope.tools.audit.targets import AuditTarget, targets_of
from etcdscope.tools.audit.text import sarif, text

LIST_DATE = str(releases().checked)


@pytest.mark.parametrize(
    ("version", "status", "count"),
    [
        ("3.3.27", "fail", 10),
        ("3.4.45", "fail", 6),
        ("3.5.7", "fail", 10),
        ("3.5.28", "fail", 7),
        ("3.5.32", "fail", 5),
        ("3.5.33", "fail", 3),
        ("3.5.36", "fail", 2),
        ("3.5.37", "fail", 1),
        ("3.5.38", "unknown", 0),
        ("3.6.0", "fail", 8),
        ("3.6.17", "fail", 2),
        ("3.6.18", "fail", 1),
        ("3.6.19", "unknown", 0),
        ("3.7.0", "fail", 4),
        ("3.7.4", "fail", 2),
        ("3.7.5", "fail", 1),
        ("3.7.6", "unknown", 0),
        ("3.8.0", "unknown", 0),
    ],
)
def test_advisories_apply_by_release_series(version, status, count):
    found = assess_version(version)

    assert (found.status, len(named(found.evidence))) == (status, count)
    assert LIST_DATE in found.evidence


def named(evidence):
    return set(re.findall(r"(?:CVE-|GHSA-|etcd#)[\w-]+", evidence))


def test_advisories_that_cannot_apply_are_named_with_the_reason():
    found = assess_version("3.6.8", unused=unused_features({"name": "m1"}, auth_off=True))
    may_apply, fix, without_auth, without_flag = found.evidence.split("; ")

    assert (found.status, named(may_apply), fix) == ("fail", {"CVE-2026-73500"}, "fixed in 3.6.14")
    assert without_auth.endswith("cannot apply, because authentication is off")
    assert len(named(without_auth)) == 6
    assert without_flag == (
        "GHSA-3wh4-j44w-pg92 cannot apply, because --listen-client-http-urls is not set"
    )


@pytest.mark.parametrize(
    ("settings", "may_apply"),
    [
        ({}, True),
        ({"listen-client-http-urls": "https://a:1", "client-crl-file": "crl"}, True),
        ({"listen-client-http-urls": "https://a:1"}, False),
    ],
)
def test_a_flag_rules_an_advisory_out_only_if_all_settings_were_seen(settings, may_apply):
    found = assess_version("3.6.8", unused=unused_features(settings, auth_off=False))

    assert ("GHSA-3wh4-j44w-pg92 cannot apply" not in found.evidence) is may_apply


@pytest.mark.parametrize(
    ("signals", "settings", "status"),
    [
        ({}, {}, "fail"),
        ({AUTH_ON: 0.0, AUTH_REVISION: 7.0}, {}, "pass"),
        ({AUTH_REVISION: 1.0}, {}, "pass"),
        ({AUTH_REVISION: 7.0}, {}, "fail"),
        ({AUTH_ON: 1.0, AUTH_REVISION: 1.0}, {}, "fail"),
        ({AUTH_ON: 1.0}, {"enable-grpc-gateway": "false"}, "pass"),
    ],
)
def test_a_bypass_of_authentication_may_apply_unless_it_was_seen_not_to(signals, settings, status):
    (target,) = targets_of(window({"m1": signals}, members="m1"), ())
    found = assess_version("3.6.18", unused=unused_features(settings, auth_off=target.auth_off))

    assert found.status == status
    assert ("no release fixes etcd-io/etcd#23151" in found.evidence) is (status == "fail")


def test_a_patch_that_is_newer_than_the_list_never_passes():
    found = assess_version("3.6.19", unused=unused_features({"name": "m1"}, auth_off=True))

    assert found.status == "unknown"
    assert "are not known" in found.evidence


def report(*statuses, complete=True, skip=()):
    checks = [
        check_of("peer-tls", f"m{number}", Assessment(status, "seen at [::1]"))
        for number, status in enumerate(statuses, 1)
    ]
    return report_of("c1", checks, 0.0, complete=complete, skip=skip)


@pytest.mark.parametrize(
    ("result", "usual", "strict"),
    [
        (report("pass"), 0, 0),
        (report("pass", "unknown"), 0, 3),
        (report("pass", "unknown", complete=False), 3, 3),
        (report("unknown"), 3, 3),
        (report("pass", "fail", complete=False), 2, 2),
        (report("fail", skip={"peer-tls"}), 3, 3),
    ],
)
def test_exit_code(result, usual, strict):
    assert (result.exit_code(), result.exit_code(strict=True)) == (usual, strict)


def test_text_groups_members_and_prints_the_fix_once():
    lines = [line.plain.strip() for line in text(report("fail", "pass", "fail"))]

    assert lines[3:] == [
        "FAIL    Peer ports use TLS (peer-tls, CIS 2.4)",
        "m1, m3: seen at [::1]",
        "m2 (pass): seen at [::1]",
        f"fix: {RULES['peer-tls'].fix}",
    ]


def test_sarif_has_a_result_for_each_check_that_did_not_pass():
    (run,) = sarif(report("fail", "pass", "unknown"))["runs"]

    assert [(one["kind"], one["level"], one["message"]["text"]) for one in run["results"]] == [
        ("fail", "error", r"m1: seen at \[::1\]."),
        ("open", "none", r"m3: seen at \[::1\]."),
    ]


async def test_without_a_connection_only_the_version_can_pass():
    url = "https://m1.example:2379"
    target = AuditTarget("m1", url, (url,), (url,), "3.7.1", answers=True, pod_flags={})

    checks = await MemberAuditor(None, AuditPolicy(), 0.0, 30.0, kubernetes=True).checks(target)

    assert [check.id for check in checks if check.status != "unknown"] == ["known-vulnerabilities"]


def test_skip_takes_ids_cis_numbers_and_advisories():
    found = skipped_ids(["pprof, 1.1.12", "cve-2026-73500"])

    assert found == {"pprof", "data-dir-owner", "CVE-2026-73500"}


@pytest.mark.parametrize(
    ("flags", "error"),
    [
        (["--skip=peer-tsl"], "did you mean peer-tls?"),
        (["--json", "--sarif"], "use one of them"),
        (["--user=root"], "reads only the file"),
        ([f"--kubernetes-ca={__file__}"], "contains no certificate"),
        ([], "is not an etcd database"),
    ],
)
def test_wrong_arguments_are_refused(flags, error, capsys):
    assert main(["audit", f"--snapshot={__file__}", *flags]) == 3
    assert error in capsys.readouterr().err


def test_the_manual_lists_every_check_and_the_date_of_the_advisories():
    page = (Path(__file__).parents[3] / "docs/audit.md").read_text()

    assert [rule.id for rule in RULES.values() if f"| `{rule.id}` | {rule.cis}" not in page] == []
    assert LIST_DATE in page


def test_an_advisory_can_be_skipped_by_either_of_its_names():
    assert skipped_ids(["CVE-2026-59818"]) == skipped_ids(["GHSA-3wh4-j44w-pg92"])


PLAIN = (("etcd-servers", "https://127.0.0.1:2379"),)
ENCRYPTING = (*PLAIN, ("encryption-provider-config", "/etc/kubernetes/encryption.yaml"))


@pytest.mark.parametrize(
    ("flags", "status", "evidence"),
    [
        ([PLAIN], "fail", "of cp-0,"),
        ([ENCRYPTING, PLAIN], "fail", "of cp-1,"),
        ([ENCRYPTING, ENCRYPTING], "unknown", "is set, but"),
        ([()], "unknown", "no connection"),
        ([], "unknown", "no connection"),
    ],
)
def test_the_flags_of_api_servers_can_only_disprove_encryption(flags, status, evidence):
    pods = [StaticPod(APISERVER, "api", f"cp-{n}", flags=own) for n, own in enumerate(flags)]

    assessed = assess_flags(pods, "no connection")

    assert assessed.status == status
    assert evidence in assessed.evidence
