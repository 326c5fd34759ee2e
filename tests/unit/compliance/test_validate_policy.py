"""`holdfast validate --policy`, as a build pipeline runs it."""

import json
import re
from datetime import UTC, datetime
from pathlib import Path
from xml.etree import ElementTree

import pytest
from click.testing import CliRunner

from holdfast.compliance.rules import RULES
from holdfast.service.policy.breach import Rule
from holdfast.service.policy.checks import Check
from holdfast_cli.main import main
from tests.unit.compliance.samples import (
    CHECKSUM,
    DIGEST,
    POLICY,
    SVC_YML,
    rules_of,
    waiver,
    with_status,
)

AS_ROOT = SVC_YML.replace("nobody", "root")
COUNT = "    count: 3\n"


@pytest.fixture
def validate(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def run(svc_yml=SVC_YML, policy=POLICY, form="json"):
        Path("svc.yml").write_text(svc_yml)
        Path("policy.yml").write_text(policy)
        words = ["validate", "svc.yml", "--policy", "policy.yml", "--format", form]
        result = CliRunner().invoke(main, words, catch_exceptions=False)
        return result.exit_code, json.loads(result.stdout) if "json" in form else result.stdout

    return run


def test_a_good_definition_passes_except_for_what_only_a_running_service_shows(validate):
    code, report = validate()
    assert (code, report["valid"], report["verdict"]) == (0, True, "compliant")
    assert with_status(report, "not-checked") == {
        "regions",
        "min-zones",
        "max-backup-age",
        "no-host-paths",
    }
    idle = {"storage-classes", "volume-drivers", "image-signed", "image-scanned"}
    assert with_status(report, "not-applicable") == idle
    assert list(rules_of(report)) == [id_ for id_ in RULES if id_ != "known-state"]


@pytest.mark.parametrize(
    ("rule", "old", "new", "line"),
    [
        ("non-root-user", "nobody", "root", 4),
        ("non-root-user", "nobody", "'0'", 4),
        ("image-pinned", f"@{DIGEST}", ":latest", 25),
        ("download-checksums", f", sha256: {CHECKSUM}", "", 11),
        (
            "memory-limit",
            "cpus: 1\n",
            "cpus: 1\n        resource-limits: {memory: unlimited}\n",
            18,
        ),
        ("cpu-limit", "cpus: 1\n", "cpus: 1\n        resource-limits: {cpus: unlimited}\n", 18),
        ("seccomp-not-disabled", COUNT, f"{COUNT}    seccomp-unconfined: true\n", 8),
        ("no-privileged-ports", "5432", "443", 20),
        ("no-privileged-ports", "5432", "0, ranges: [{begin: 900, end: 2000}]", 20),
        ("health-check", "        readiness-check", "        # readiness-check", 14),
        ("no-plain-secrets", "MODE: fast", "DB_PASSWORD: tiger-lily", 19),
        ("no-plain-secrets", "MODE: fast", "DB: 'pg://ann:tiger-lily@db'", 19),
        ("no-plain-secrets", "https://", "https://ann:tiger-lily@", 11),
        (
            "no-host-paths",
            COUNT,
            COUNT + "    host-volumes: {etc: {host-path: /etc, container-path: etc, mode: RO}}\n",
            8,
        ),
    ],
)
def test_each_rule_on_containers_fails_alone_with_its_line(validate, rule, old, new, line):
    code, report = validate(SVC_YML.replace(old, new))
    assert (code, report["valid"], with_status(report, "fail")) == (12, True, {rule})
    failed = (each for each in rules_of(report)[rule]["findings"] if each["status"] == "fail")
    assert [each["line"] for each in failed] == [line]
    assert "tiger-lily" not in json.dumps(report)


@pytest.mark.parametrize(
    ("rule", "old", "new"),
    [
        ("data-class", "personal", "public"),
        ("regions", '"hostname", "UNIQUE"', '"@region", "IS", "us"'),
        ("encryption-at-rest", ", encryption: true", ""),
        ("encryption-in-transit", "        transport-", "        # transport-"),
        ("repositories", "archive-eu", "archive-us"),
        ("min-copies", "count: 3", "count: 2"),
        ("max-backup-age", "17 2 * * *", "17 2 * * 1"),
        ("limit-instances", "count: 3", "count: 6"),
        ("limit-cpus", "cpus: 1", "cpus: 4"),
        ("limit-memory", "memory: 256", "memory: 2G"),
        ("limit-disk", "size: 100", "size: 1G"),
        ("image-hosts", "registry.example.org", "example.com"),
        ("uri-hosts", "files.example.org", "example.com"),
    ],
)
def test_a_broken_guardrail_is_an_error_that_no_waiver_lifts(validate, rule, old, new):
    policy = POLICY + (waiver(rule) if rule != "data-class" else "")
    code, report = validate(SVC_YML.replace(old, new), policy)
    assert (code, report["valid"], with_status(report, "fail")) == (9, False, {rule})
    (error,) = (each for each in report["problems"] if each["kind"] == "error")
    assert f"(guardrail {rule})" in error["message"]
    assert error["line"]


def test_no_rule_of_an_unknown_class_passes(validate):
    _, report = validate(SVC_YML.replace("personal", "public"))
    assert {"regions", "encryption-at-rest", "repositories"} <= with_status(report, "unknown")


@pytest.mark.parametrize(
    ("waivers", "code", "states"),
    [
        (waiver("non-root-user"), 0, ["used"]),
        (waiver("non-root-user", service="*"), 0, ["used"]),
        (waiver("non-root-user", more=", pod: db"), 12, ["used"]),
        (waiver("non-root-user", more=", pod: web"), 12, ["unused"]),
        (waiver("non-root-user", service="orders"), 12, []),
        (waiver("cpu-limit"), 12, ["unused"]),
        (waiver("non-root-user", until="2020-01-31"), 12, ["expired"]),
    ],
)
def test_a_waiver_excuses_only_what_it_names(validate, waivers, code, states):
    found, report = validate(AS_ROOT, POLICY + waivers)
    assert (found, [each["state"] for each in report["waivers"]]) == (code, states)
    assert rules_of(report)["non-root-user"]["status"] == ("fail" if code else "waived")


def test_a_waiver_for_almost_this_service_is_named(validate):
    code, table = validate(AS_ROOT, POLICY + waiver("non-root-user", service="Customers"), "table")
    assert code == 12
    assert "a waiver names 'Customers', but the service is 'customers'" in table


@pytest.mark.parametrize(("now", "code"), [("2027-03-31T23:59:59", 0), ("2027-04-01T00:00:00", 12)])
def test_a_waiver_ends_with_its_last_day_in_utc(validate, monkeypatch, now, code):
    monkeypatch.setattr("time.time", datetime.fromisoformat(now).replace(tzinfo=UTC).timestamp)
    found, table = validate(AS_ROOT, POLICY + waiver("non-root-user", "2027-03-31"), "table")
    assert found == code
    assert ("its waiver ended on" if code else "waived until") + " 2027-03-31" in table


def test_the_table_has_the_place_the_benchmark_and_the_remedy(validate):
    _, table = validate(AS_ROOT, form="table")
    assert re.search(
        r"(?m)^fail +non-root-user +4\.1 +db, tool: tasks are launched as root \(line 4\)$", table
    )
    assert "non-root-user: Set `scheduler.user` to another user." in table
    assert table.splitlines()[-1].startswith("The definition of customers is not compliant: 1 fail")


@pytest.mark.parametrize(
    ("rule", "svc_yml", "policy", "place"),
    [
        ("valid-definition", SVC_YML.replace("count: 3", "count: x"), POLICY, "svc.yml:7"),
        ("valid-policy", SVC_YML, POLICY.replace("26h", "soon"), "policy.yml:9"),
        ("valid-policy", SVC_YML, "", "policy.yml"),
    ],
)
def test_a_bad_file_fails_in_every_format(validate, rule, svc_yml, policy, place):
    code, table = validate(svc_yml, policy, "table")
    assert code == 9
    assert re.search(rf"(?m)^{place}(:\d)?: error: ", table)
    assert re.findall(r"(?m)^(\S+) is refused", table) == [place.partition(":")[0]]
    code, xml = validate(svc_yml, policy, "junit")
    (case,) = ElementTree.fromstring(xml).iterfind(".//testcase[failure]")
    assert (code, case.get("name")) == (9, rule)
    assert place in case.find("failure").text
    code, document = validate(svc_yml, policy, "inspec-json")
    controls = document["profiles"][0]["controls"]
    assert [c["id"] for c in controls if c["results"][0]["status"] == "failed"] == [rule]


@pytest.mark.parametrize(
    ("options", "code", "words"),
    [
        (["--format", "junit"], 2, "needs --policy"),
        (["--policy", "p.yml", "--format", "junit", "--json"], 2, "either --json or"),
        (["--policy", "nowhere.yml"], 9, "nowhere.yml: error"),
    ],
)
def test_wrong_options_are_named(options, code, words):
    result = CliRunner().invoke(main, ["validate", "hello-world", *options])
    assert (result.exit_code, words in result.output) == (code, True)


def test_each_id_is_in_the_catalogue():
    assert sorted(RULES) == sorted([*Rule, *Check])


def test_an_entry_that_nearly_names_the_service_gets_a_warning(validate):
    _, table = validate(policy="limits: {customer: {instances: 1}}", form="table")
    assert "'customer' does not apply to the service 'customers'" in table
