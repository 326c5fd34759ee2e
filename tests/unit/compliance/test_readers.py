"""Other people's readers of InSpec's JSON and of JUnit come to the same results."""

import json
import shutil
import subprocess
from dataclasses import replace

import pytest

from holdfast.compliance.definition import judge_definition
from holdfast.compliance.inspec import as_inspec
from holdfast.compliance.junit import as_junit
from holdfast.compliance.report import Scope, make_report
from holdfast.compliance.running import judge_running
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.records.encryption import Encryption
from holdfast.service.load import Definition
from holdfast.service.places import nowhere
from holdfast_cli.operate.drills.junit import as_junit as drills_as_junit
from tests.unit.api.pictures import NOW
from tests.unit.cli.drills.test_reports import mixed
from tests.unit.compliance.samples import POLICY, SVC_YML, waiver
from tests.unit.compliance.views import place, running, with_pod

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(shutil.which("npm") is None, reason="needs npm"),
]

PACKAGES = ("inspecjs@2.12.6", "test-results-parser@0.4.6")
INSPEC = """
const run = require("inspecjs").convertFileContextual(require("fs").readFileSync("report", "utf8"));
const controls = run.contains[0].contains;
const row = ({data, hdf}) => [data.id, hdf.status, hdf.waived, hdf.severity];
console.log(JSON.stringify(controls.map(row)));
"""
JUNIT = """
const run = require("test-results-parser").parse({type: "junit", files: ["report"]});
const cases = run.suites.flatMap((s) => s.cases.map((c) => [s.name, c.name, c.status, c.failure]));
console.log(JSON.stringify([run.status, cases]));
"""
IN_JUNIT = {"pass": "PASS", "fail": "FAIL", "unknown": "FAIL"}


@pytest.fixture(scope="module")
def read(tmp_path_factory):
    folder = tmp_path_factory.mktemp("readers")
    install = ["npm", "install", "--prefix", str(folder), "--prefer-offline", "--ignore-scripts"]
    subprocess.run([*install, "--no-audit", "--no-fund", *PACKAGES], check=True, timeout=120)

    def run(script, document):
        (folder / "report").write_text(document)
        return json.loads(subprocess.check_output(["node", "-e", script], cwd=folder, timeout=60))

    return run


@pytest.fixture(scope="module")
def report():
    """Each rule passes in `orders`, and for two instances of `customers`."""
    policy = POLICY + waiver("non-root-user")
    view = running(SVC_YML.replace("nobody", "root"), policy)
    odd = replace(place(1, "us"), hostname='<b>&"ü\x1b]]>')
    view = with_pod(view, "db-1", reservation=odd)
    view = with_pod(view, "db-2", reservation=place(2, encryption=Encryption()))
    views = (view, running(SVC_YML.replace("customers", "orders"), policy))
    judged = [judge_running(each, Vitals()) for each in views]
    return make_report("many", Scope.RUNNING, judged, view.policy_in_force.site, NOW)


def test_inspecjs_lets_nothing_pass_that_is_open_in_any_service(read, report):
    controls = {id_: rest for id_, *rest in read(INSPEC, as_inspec(report))}
    assert controls.pop("regions") == ["Failed", False, "high"]
    assert controls.pop("encryption-at-rest") == ["Profile Error", False, "high"]
    assert controls.pop("non-root-user") == ["Not Applicable", True, "high"]
    assert controls.pop("no-host-paths") == ["Not Reviewed", False, "high"]
    for rule in (each for each in report["services"][1]["rules"] if each["id"] in controls):
        status = "Passed" if rule["status"] == "pass" else "Not Applicable"
        assert controls.pop(rule["id"]) == [status, False, rule["severity"]]
    assert not controls


def test_inspecjs_shows_what_a_definition_cannot_prove_as_not_reviewed(read):
    view = running()
    policy = view.policy_in_force.site
    judged = judge_definition("svc.yml", Definition(view.service, (), nowhere), (), policy, ())
    document = as_inspec(make_report("customers", Scope.DEFINITION, [judged], policy, NOW))
    left = {id_ for id_, status, *_ in read(INSPEC, document) if status == "Not Reviewed"}
    assert left == {"regions", "min-zones", "max-backup-age", "no-host-paths"}


def test_a_reader_of_junit_understands_the_report_of_drills(read):
    status, cases = read(JUNIT, drills_as_junit(mixed()))
    assert (status, [case[2] for case in cases]) == (
        "FAIL",
        ["PASS", "FAIL", "SKIP", "FAIL", "SKIP"],
    )


def test_a_reader_of_junit_fails_the_build_for_a_failure_and_for_an_unknown(read, report):
    status, cases = read(JUNIT, as_junit(report))
    assert status == "FAIL"
    assert [case[:3] for case in cases] == [
        [service["name"], rule["id"], IN_JUNIT.get(rule["status"], "SKIP")]
        for service in report["services"]
        for rule in service["rules"]
    ]
    failures = {id_: text for _, id_, result, text in cases if result == "FAIL"}
    assert failures.keys() == {"regions", "encryption-at-rest"}
    assert "is in region us" in failures["regions"]
