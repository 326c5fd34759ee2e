"""`holdfast compliance` and its route judge what runs, and pass nothing without evidence."""

import json
from dataclasses import replace

import pytest
from click.testing import CliRunner
from fastapi import FastAPI
from fastapi.testclient import TestClient
from immutables import Map

from holdfast.api.answers import as_json
from holdfast.api.auth.access import needed_role
from holdfast.api.auth.credentials import Role
from holdfast.api.routes.compliance import ComplianceBody
from holdfast.compliance.report import Scope, make_report
from holdfast.compliance.rules import RULES
from holdfast.compliance.running import judge_running
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.instances.replace import REPLACED_BY_OPERATOR
from holdfast.core.records.backups import BackupFinding, BackupFindingKind, BackupSubject
from holdfast.core.records.encryption import Encryption
from holdfast.core.records.moves import Move, MovePhase
from holdfast.core.records.pods import Predecessor, Retired
from holdfast.core.records.policy import WITHOUT_POLICY
from holdfast.core.records.replicated import ObservedStorage, Replicas, ReplicatedVolume
from holdfast.core.records.reservations import Port
from holdfast.core.view import MesosLink
from holdfast.mesos.messages import TaskState
from holdfast.service.model import ImagePin
from holdfast.service.policy.images import ImageRules, Scanner, SigningKey
from holdfast.service.policy.model import NO_POLICY
from holdfast_cli.main import main
from tests.unit.api import pictures
from tests.unit.api.many import ManySource
from tests.unit.api.pictures import NOW, Source
from tests.unit.api.replicated_pictures import POOL
from tests.unit.api.serving import app_of, client_of, multi_app, serving
from tests.unit.api.test_api_routes import checked
from tests.unit.compliance.samples import (
    DIGEST,
    POLICY,
    SVC_YML,
    rules_of,
    spec_of,
    waiver,
    with_status,
)
from tests.unit.compliance.views import KEY, in_force, launched_as, place, running, with_pod

GOOD = running()
COUNT = "    count: 3\n"
HOST_PATH = "    host-volumes: {logs: {host-path: /var/log, container-path: logs}}\n"


def report_of(view, vitals=None):
    judged = judge_running(view, vitals or Vitals())
    return make_report(
        "customers", Scope.RUNNING, [judged], view.policy_in_force.site, view.taken_at
    )


def open_findings(report):
    """Return the status, the rule and the subjects of all that fails or is unknown."""
    return {
        (each["status"], id_, *each["subjects"])
        for id_, rule in rules_of(report).items()
        for each in rule["findings"]
        if each["status"] in ("fail", "unknown")
    }


def former(old, new, name="db-1"):
    return launched_as(GOOD, name, spec_of(SVC_YML.replace(old, new)))


def retired(held):
    left = Retired(
        "r", replace(GOOD.pods["db-1"], reservation=held, tasks=()), REPLACED_BY_OPERATOR, NOW
    )
    return replace(GOOD, retired={"r": left})


def backups(**changes):
    record = replace(GOOD.backup_records["backup-nightly"], **changes)
    return replace(GOOD, backup_records={"backup-nightly": record})


def doubted(kind, plan):
    return replace(
        GOOD,
        backup_findings=[BackupFinding(kind, BackupSubject(plan, "db"), NOW, "it does not answer")],
    )


def test_a_good_service_passes_each_rule_with_its_evidence():
    report = report_of(GOOD)
    rules = rules_of(report)
    assert report["verdict"] == "compliant"
    assert list(rules) == [id_ for id_ in RULES if id_ != "valid-definition"]
    idle = {"storage-classes", "volume-drivers", "image-signed", "image-scanned"}
    assert with_status(report, "pass") == rules.keys() - idle - {"no-host-paths"}
    demands = report["services"][0]["guardrails"]
    assert (demands["regions"], demands["max-backup-age"]) == ("eu", "26h")
    (regions,) = rules["regions"]["findings"]
    assert regions["subjects"] == ["db-0", "db-1", "db-2", "tool-0"]
    assert [KEY in each["text"] for each in rules["encryption-at-rest"]["findings"]] == 3 * [True]
    assert "2023-11-14 21:13:20 UTC" in rules["max-backup-age"]["findings"][0]["text"]


ALL = ("db-0", "db-1", "db-2")
MOVE = Move("m", "db-1", next(iter(MovePhase)), NOW, NOW, "r", "host-1", sent=True)
FAILING = replace(place(1).volumes[0], fault=("read-only", NOW))
OLDER = {
    "a host path": (
        former(COUNT, COUNT + HOST_PATH),
        {("fail", "no-host-paths", "db-1"), ("fail", "encryption-at-rest", "db-1")},
    ),
    "no certificate": (
        former("        transport-", "        # transport-"),
        {("fail", "encryption-in-transit", "db-1")},
    ),
    "a tag": (former(f"@{DIGEST}", ":1", "tool-0"), {("fail", "image-pinned", "tool-0")}),
    "another registry": (
        former("registry.example.org", "example.com", "tool-0"),
        {("fail", "image-hosts", "tool-0")},
    ),
    "a checksum that its executor never saw": (
        with_pod(GOOD, "db-1", executor={}),
        {("fail", "download-checksums", "db-1")},
    ),
    "a low port that the agent offered": (
        with_pod(GOOD, "db-1", reservation=replace(place(1), ports=(Port("server", "sql", 80),))),
        {("fail", "no-privileged-ports", "db-1")},
    ),
    "a lost configuration": (
        with_pod(GOOD, "db-1", tasks=(pictures.task(name="server", config_id="lost"),)),
        {("unknown", "known-state", "db-1")},
    ),
}
DATA = {
    "another region": (
        with_pod(GOOD, "db-1", reservation=place(1, "us")),
        {("fail", "regions", "db-1")},
    ),
    "no region": (
        with_pod(GOOD, "db-1", reservation=place(1, None)),
        {("fail", "regions", "db-1")},
    ),
    "a retired volume outside": (retired(place(7, "us")), {("fail", "regions", "db-1")}),
    "a copy outside": (
        replace(GOOD, moves={"db-1": replace(MOVE, target=place(7, "us"))}),
        {("fail", "regions", "db-1")},
    ),
    "a plain volume": (
        with_pod(GOOD, "db-1", reservation=place(1, encryption=None)),
        {("fail", "encryption-at-rest", "db-1")},
    ),
    "a plain retired volume": (
        retired(place(7, encryption=None)),
        {("fail", "encryption-at-rest", "db-1")},
    ),
    "encryption without a proof": (
        with_pod(GOOD, "db-1", reservation=place(1, encryption=Encryption())),
        {("unknown", "encryption-at-rest", "db-1")},
    ),
    "a retired volume without a proof": (
        retired(place(7, encryption=Encryption())),
        {("unknown", "encryption-at-rest", "db-1")},
    ),
    "two on one agent": (
        with_pod(GOOD, "db-1", reservation=place(0)),
        {("fail", "min-copies", "db-1")},
    ),
    "a volume that is still being filled": (
        with_pod(GOOD, "db-1", predecessor=Predecessor("", "former")),
        {("unknown", "min-copies", "db")},
    ),
    "a volume that fails": (
        with_pod(GOOD, "db-1", reservation=replace(place(1), volumes=(FAILING,))),
        {("unknown", "min-copies", "db")},
    ),
    "a backup of former volumes": (
        backups(renewed={"db-0": NOW - 7000, "db-1": NOW - 60}),
        {("unknown", "max-backup-age", "db-1")},
    ),
    "an old backup": (
        backups(made={"db-0": NOW, "db-1": NOW - 27 * 3600, "db-2": NOW}),
        {("fail", "max-backup-age", "db-1")},
    ),
    "a deleted backup": (backups(left={"db-1": 0.0}), {("fail", "max-backup-age", "db-1")}),
    "no backup yet": (backups(made={}), {("unknown", "max-backup-age", *ALL)}),
    "an unseen repository": (
        replace(GOOD, repositories_checked_at=0.0),
        {("unknown", "max-backup-age", *ALL)},
    ),
    "a failing repository": (
        doubted(BackupFindingKind.AT_RISK, "backup-nightly"),
        {("unknown", "max-backup-age", *ALL)},
    ),
    "a failed test restore": (
        doubted(BackupFindingKind.TRIAL_FAILED, "verify-nightly"),
        {("unknown", "max-backup-age", *ALL)},
    ),
    "records in another repository": (
        replace(GOOD, admission_policy=replace(GOOD.admission_policy, records="archive-us")),
        {("fail", "repositories")},
    ),
}
STATE = {
    "no master": (replace(GOOD, connected=False), {("unknown", "known-state")}),
    "no answer yet": (
        replace(GOOD, mesos_link=MesosLink(awaits_task_list=True)),
        {("unknown", "known-state")},
    ),
    "an unreachable agent": (
        with_pod(GOOD, "db-1", tasks=(pictures.task(TaskState.UNREACHABLE, name="server"),)),
        {("unknown", "known-state", "db-1")},
    ),
    "a task without a record": (
        replace(GOOD, mesos_link=MesosLink(unrecorded_task_ids=("t",))),
        {("unknown", "known-state", "t")},
    ),
    "a volume without a record": (
        replace(GOOD, quarantined=pictures.well().quarantined),
        {("unknown", "known-state", "volume-lost")},
    ),
    "a bad policy": (
        replace(GOOD, policy_in_force=replace(in_force(), file_problem="line 3 is wrong")),
        {("fail", "valid-policy")},
    ),
}
CASES = OLDER | DATA | STATE


@pytest.mark.parametrize("case", CASES)
def test_what_is_really_there_decides_although_the_target_is_good(case):
    view, expected = CASES[case]
    report = report_of(view)
    assert open_findings(report) == expected
    fails = any(each[0] == "fail" for each in expected)
    assert report["verdict"] == ("not-compliant" if fails else "unknown")


def test_a_pod_without_an_image_keeps_the_rule_on_host_paths_from_passing():
    rule = rules_of(report_of(GOOD))["no-host-paths"]
    found = [(each["status"], *each["subjects"]) for each in rule["findings"]]
    assert (rule["status"], found) == ("not-checked", [("not-checked", *ALL), ("pass", "tool-0")])


@pytest.mark.parametrize(
    ("more", "status", "said"),
    [
        ("", "unknown", "each agent chooses the registry"),
        ("images: {default-registry: 'https://registry.example.org'}", "pass", "example.org"),
    ],
)
def test_only_the_policy_tells_the_registry_of_a_name_without_a_host(more, status, said):
    policy = POLICY.replace("images: [", "images: [docker.io, ") + more
    view = running(SVC_YML.replace("registry.example.org/", ""), policy)
    (finding,) = rules_of(report_of(view))["image-hosts"]["findings"]
    assert (finding["status"], said in finding["text"]) == (status, True)


def test_nothing_is_current_without_zookeeper():
    assert open_findings(report_of(GOOD, Vitals(zookeeper_lost_since=NOW))) == {
        ("unknown", "known-state")
    }


def test_each_task_is_judged_by_its_own_launch():
    side = "      side: {goal: RUNNING, cmd: x, cpus: 1, memory: 8}\n      server:"
    view = running(SVC_YML.replace("      server:", side))
    view = launched_as(view, "db-1", spec_of(SVC_YML.replace("MODE: fast", "TOKEN: abcdefgh")))
    tasks = (*view.pods["db-1"].tasks, pictures.task(name="side", since=NOW + 1))
    found = open_findings(report_of(with_pod(view, "db-1", tasks=tasks)))
    assert found == {("fail", "no-plain-secrets", "db-1"), ("fail", "health-check", *ALL)}


def test_a_service_that_was_never_launched_passes_nothing_about_instances():
    report = report_of(replace(GOOD, pods={}, backup_records={}))
    of_service = {"valid-policy", "data-class", "repositories"}
    assert {id_ for id_ in with_status(report, "pass") if "limit-" not in id_} == of_service
    assert {"regions", "encryption-at-rest", "min-zones"} <= with_status(report, "unknown")
    assert report["verdict"] == "unknown"


def test_without_a_policy_a_class_fails_and_no_class_says_so():
    report = report_of(replace(GOOD, policy_in_force=WITHOUT_POLICY))
    assert with_status(report, "fail") == {"data-class"}
    assert {"regions", "encryption-at-rest", "repositories"} <= with_status(report, "unknown")
    view = running(SVC_YML.replace("data-class: personal\n", ""))
    report = report_of(replace(view, policy_in_force=WITHOUT_POLICY))
    assert (report["verdict"], report["policy_sha256"]) == ("compliant", None)
    assert report["summary"].endswith("The scheduler has no policy.")


@pytest.mark.parametrize(
    ("pool", "status"),
    [
        (POOL, "pass"),
        (replace(POOL, copies=2), "fail"),
        (replace(POOL, degraded=1), "unknown"),
        (None, "unknown"),
    ],
)
def test_the_copies_of_replicated_volumes_are_those_of_their_pool(pool, status):
    text = SVC_YML.replace(
        "ROOT, size: 100, encryption: true", "REPLICATED, storage: eu, size: 512"
    )
    policy = POLICY.replace("encryption-at-rest: required", "storage-classes: [eu]")
    view = running(text, policy.replace("disk: 1G", "disk: 2G"))
    volume = ReplicatedVolume("v", "db-0", "data", "eu", 100, NOW, created=True)
    replicas = Replicas(Map(v=volume), Map(eu=ObservedStorage(pool)))
    assert rules_of(report_of(view))["min-copies"]["status"] == "unknown", "none is converted yet"
    for name in ALL:
        view = with_pod(view, name, reservation=replace(place(1), volumes=()))
    rules = rules_of(report_of(replace(view, replicas=replicas)))
    assert (rules["min-copies"]["status"], rules["storage-classes"]["status"]) == (status, "pass")


def test_the_copies_and_backups_of_an_external_volume_are_unknown():
    volume = "{type: CSI, plugin: nfs, volume-id: 'db-{index}', container-path: files}"
    policy = POLICY.replace("encryption-at-rest: required", "volume-drivers: [nfs]")
    view = running(
        SVC_YML.replace(COUNT, f"{COUNT}    external-volumes: {{a: {volume}}}\n"), policy
    )
    report = report_of(view)
    assert with_status(report, "unknown") == {"min-copies", "min-zones", "max-backup-age"}
    assert (report["verdict"], rules_of(report)["volume-drivers"]["status"]) == ("unknown", "pass")


OURS, SCANNER = SigningKey("ours.pub", b"1"), Scanner("scan", 60)


@pytest.mark.parametrize(
    ("rules", "signed", "scanned"),
    [
        (ImageRules(True, (OURS,), SCANNER), "pass", "pass"),
        (ImageRules(True, (SigningKey("new.pub", b"2"),), Scanner("other", 60)), "fail", "fail"),
        (ImageRules(True, (OURS,), SCANNER, ("registry.*",)), "not-applicable", "not-applicable"),
    ],
)
def test_a_signature_and_a_scan_count_only_under_the_present_policy(rules, signed, scanned):
    db, tool = GOOD.service.pods
    pin = ImagePin(DIGEST, "", OURS.fingerprint, SCANNER.id)
    service = replace(GOOD.service, pods=(db, replace(tool, pin=pin)))
    known = replace(in_force(), site=replace(in_force().site, images=rules))
    found = rules_of(report_of(replace(GOOD, service=service, policy_in_force=known)))
    assert (found["image-signed"]["status"], found["image-scanned"]["status"]) == (signed, scanned)


def test_a_lost_policy_may_demand_a_signature_and_a_scan():
    known = replace(in_force(), site=replace(NO_POLICY, lost=True))
    found = rules_of(report_of(replace(GOOD, policy_in_force=known)))
    assert {found[rule]["status"] for rule in ("image-signed", "image-scanned")} == {"unknown"}


def test_a_waiver_excuses_a_running_breach_and_still_shows_it():
    view = with_pod(running(policy=POLICY + waiver("regions")), "db-1", reservation=place(1, "us"))
    report = report_of(view)
    finding = rules_of(report)["regions"]["findings"][0]
    assert (report["verdict"], finding["status"]) == ("compliant", "waived")
    assert finding["waiver"] == {"reason": "agreed", "until": "2999-01-01", "excuses": "fail"}
    assert "region us" in finding["text"]


def test_the_route_has_its_shape_and_needs_only_the_right_to_read():
    view = with_pod(running(policy=POLICY + waiver("regions")), "db-1", reservation=place(1, "us"))
    answer = client_of(Source(view)).get("/v1/compliance")
    assert checked(ComplianceBody, answer.json()) == report_of(view)
    assert needed_role("GET", "/v1/compliance") is Role.READ_ONLY


def test_a_framework_has_all_services_and_each_has_its_own_report():
    other = running(SVC_YML.replace("customers", "orders").replace("nobody", "root"))
    source = ManySource(view=pictures.framework(other, GOOD))
    api = TestClient(multi_app(source, names=["testserver"]))
    of_all = api.get("/v1/compliance").json()
    verdicts = [(each["name"], each["verdict"]) for each in of_all["services"]]
    assert verdicts == [("customers", "compliant"), ("orders", "not-compliant")]
    assert (of_all["name"], of_all["verdict"]) == ("many", "not-compliant")
    assert api.get("/v1/service/customers/compliance").json() == report_of(GOOD)
    source.view = pictures.framework()
    assert api.get("/v1/compliance").json()["verdict"] == "unknown"


def test_the_command_exits_by_the_verdict_in_each_format():
    source = Source(GOOD)
    with serving(app_of(source)) as url:

        def run(*words):
            return CliRunner().invoke(main, ["--url", url, "compliance", *words])

        for view, code in ((GOOD, 0), (CASES["a tag"][0], 12), (CASES["no master"][0], 13)):
            source.view = view
            forms = ("table", "json", "junit", "inspec-json")
            assert [run("--format", each).exit_code for each in forms] == 4 * [code]
        assert json.loads(run("--json").stdout) == report_of(view)
        table = run().stdout.splitlines()
    assert table[-1].startswith("customers is not proven to be compliant: 1 unknown, ")
    assert any(line.split()[:2] == ["unknown", "known-state"] for line in table)


def test_an_earlier_scheduler_is_named_as_the_reason():
    earlier = FastAPI()
    earlier.get("/v1/version")(lambda: {"scheduler": "0.13.0", "format": 9})
    earlier.get("/{rest:path}")(lambda: as_json({"message": "no"}, 404))
    with serving(earlier) as url:
        result = CliRunner().invoke(main, ["--url", url, "compliance"])
    assert (result.exit_code, "older than 0.14.0" in result.output) == (6, True)
