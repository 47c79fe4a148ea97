"""Advisories by version, exit codes, the output formats, and wrong arguments."""

import re
from pathlib import Path

import pytest

from etcdscope.cli import main
from etcdscope.model.values.kubernetes import APISERVER, StaticPod
from etcdscope.tools.audit.advisories import LIST_DATE, assess_version
from etcdscope.tools.audit.encryption import assess_flags
from etcdscope.tools.audit.member import MemberAuditor
from etcdscope.tools.audit.policy import AuditPolicy, skipped_ids
from etcdscope.tools.audit.report import Assessment, check_of, report_of
from etcdscope.tools.audit.rules import RULES
from etcdscope.tools.audit.targets import AuditTarget
from etcdscope.tools.audit.text import sarif, text


@pytest.mark.parametrize(
    ("version", "status", "count"),
    [
        ("3.3.27", "fail", 7),
        ("3.4.45", "fail", 3),
        ("3.5.7", "fail", 7),
        ("3.5.28", "fail", 4),
        ("3.5.32", "fail", 2),
        ("3.5.33", "pass", 0),
        ("3.6.0", "fail", 6),
        ("3.6.14", "pass", 0),
        ("3.7.0", "fail", 2),
        ("3.7.1", "pass", 0),
        ("3.8.0", "unknown", 0),
    ],
)
def test_advisories_apply_by_release_series(version, status, count):
    found = assess_version(version)

    assert (found.status, len(re.findall("CVE-|GHSA-", found.evidence))) == (status, count)
    assert LIST_DATE in found.evidence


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
