"""The present code opens what each release stored (tests/records), and goes on as that would."""

import base64
import json

import pytest
from cryptography import x509

from holdfast import releases
from holdfast.api.routes.maintenance import maintenance_body
from holdfast.api.routes.pod_bodies import failures_body, instance_body, instance_names
from holdfast.api.routes.volume_list import volumes_body
from holdfast.backup.records import records_of_copy
from holdfast.core import effects as ef
from holdfast.core.launch.secrets import AUTHORITY_PATH
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.causes import CauseCode
from holdfast.secrets.own import OwnAuthority
from holdfast.state.format import OldestReader, check_features
from holdfast_executor.contract.launch import TaskLaunch
from tests.collecting import some
from tests.releases import archives, written_keys
from tests.releases.captured import Capture, captures, simulated
from tests.releases.definitions import FIRST_WITH_BACKUPS
from tests.releases.readers import READERS, rewritten
from tests.releases.reopened import Reopened, upgraded
from tests.releases.table import BY_VERSION, LATEST

CAPTURES = captures()
HOURS = 3 * 3600
"""Longer than the timeout of the replacement policy in the captured definitions."""

CORRECTED = "restored from backup", "the data from before the restore of backup"
"""What releases before 0.17.0 wrongly said of a retired volume, and what is said now."""

ADD_A_STORY = "add a story to tests/releases/takeovers: see Releases in CONTRIBUTING.md"

each_capture = pytest.mark.parametrize("capture", CAPTURES, ids=str)


def format_of(capture):
    """Return the format of the release that made the capture. The newest may be in no table yet."""
    release = BY_VERSION.get(capture.archive.partition("-")[0])
    return release.format if release else releases.FORMAT


def main_service(capture):
    return "store" if capture.kind == "single" else "/team/db"


def answers(capture):
    return capture.json("answers")[main_service(capture)]


def task_id(capture, instance):
    (task,) = (t for t in answers(capture)["instances"][instance]["tasks"] if "server" in t["name"])
    return task["id"]


def picked(items, *keys):
    return sorted(([item.get(key) for key in keys] for item in items), key=str)


def test_nobody_has_changed_what_the_releases_stored():
    found = written_keys.as_files(written_keys.kept())
    for name in archives.names():
        found |= archives.content(name)
    assert archives.checksums(found) == archives.kept_checksums(), (
        "Users have these records as they were written. Undo the change of tests/records, and make"
        " the code read them: scheduler/holdfast/upgrade converts earlier formats."
    )


def test_the_first_formats_and_the_latest_are_captured_on_a_real_cluster():
    formats = {capture.about["format"] for capture in CAPTURES}
    expected = {*range(1, releases.BASE_FORMAT + 1), LATEST.format}
    assert formats >= expected, "python -m tests.releases.capture VERSION"


def test_each_released_format_has_a_capture_of_its_own_release_that_requires_it():
    found = {(format_of(each), int(each.nodes["schema"])) for each in CAPTURES + simulated()}
    missing = [n for n in range(releases.BASE_FORMAT, LATEST.format + 1) if (n, n) not in found]
    assert not missing, ADD_A_STORY


def test_the_captures_of_the_latest_format_have_each_kind_of_record_and_each_feature():
    latest = [each for each in CAPTURES + simulated() if format_of(each) == LATEST.format]
    records = [pair for each in latest for pair in each.records.items()]
    kinds = {place for place, value in written_keys.kept()[LATEST.format] if value == "record"}
    assert kinds == {written_keys.kind_of(path) for path, _ in records}, ADD_A_STORY
    features = {name for name, format_ in releases.FEATURES.items() if format_ <= LATEST.format}
    required = {name for _, record in records for name in record.get(releases.REQUIRES, ())}
    assert features == required, ADD_A_STORY


@pytest.mark.parametrize("capture", simulated(), ids=str)
def test_each_record_is_read_whole(capture):
    check_features(capture.records, f"of {capture}")
    records = list(capture.records.items())
    assert OldestReader(records).format == int(capture.nodes["schema"])
    if capture in simulated("written"):
        records += capture.json("written")
    for path, record in records:
        if (kind := written_keys.kind_of(path)) in READERS:
            assert rewritten(kind, record) == record, path


@pytest.mark.parametrize("converted", [c for c in simulated() if "converted" in c.kind], ids=str)
def test_what_a_release_has_converted_opens_as_the_original_does(converted):
    original = Capture("0.1.0", converted.kind.removeprefix("converted-"))
    scheduler = Reopened(original, converted.records)
    assert_nothing_is_touched(original, scheduler)
    assert_as_the_release_said(original, scheduler)
    assert converted.records.get("shared-secrets") == upgraded(original).get("shared-secrets")


def assert_as_the_release_said(capture, scheduler):
    said = capture.json("answers")
    assert scheduler.services.keys() == said.keys()
    for name, view in scheduler.services.items():
        then = said[name]
        assert sorted(instance_names(view)) == sorted(then["instances"])
        for instance, before in then["instances"].items():
            now = instance_body(view, instance)
            assert (instance, now["agent"], now["zone"]) == (
                instance,
                before["agent"],
                before["zone"],
            )
            keys = "name", "id", "status", "certificate_expires"
            assert picked(now["tasks"], *keys) == picked(before["tasks"], *keys)
            assert (instance, now["state"]) == (instance, before["state"])
        keys = "id", "state", "pod", "agent", "path", "size", "reason", "since"
        volumes = json.loads(json.dumps(then["volumes"]).replace(*CORRECTED))
        assert picked(volumes_body(view, scheduler.now), *keys) == picked(volumes, *keys)
        failures = failures_body(view)["failures"], then["failures"]["failures"]
        assert picked(failures[0], "pod", "choice") == picked(failures[1], "pod", "choice")
        upkeep = maintenance_body({"": view})
        for part in ("hosts", "drained"):
            keys = "host", "since", "pods"
            assert picked(upkeep[part], *keys) == picked(then["maintenance"][part], *keys)


def assert_nothing_is_touched(capture, scheduler):
    assert scheduler.of(ef.Accept) == []
    assert {kill.task_id for kill in scheduler.of(ef.Kill)} == {task_id(capture, "slow-0")}
    assert scheduler.of(ef.Teardown | ef.Wipe) == []
    assert scheduler.of(ef.Decline), "the offers have not reached the core"
    assert not any(
        view.quarantined or view.definition_errors for view in scheduler.services.values()
    )


def assert_causes_and_orders_are_kept(capture, scheduler):
    view = scheduler.services[main_service(capture)]
    retired = {"node-1": CauseCode.OPERATOR_REPLACE}
    if capture.about["format"] >= FIRST_WITH_BACKUPS:
        retired["node-0"] = CauseCode.FROM_BACKUP
    causes = {
        "restart": {view.pods[name].pending_restart.code for name in ("ring-0", "ring-1")},
        "closed": view.pods["closed-0"].tasks[0].stop_cause.code,
        "slow": view.pods["slow-0"].tasks[0].stop_cause.code,
        "retired": {each.pod: each.reason.code for each in view.retired.values()},
    }
    assert causes == {
        "restart": {CauseCode.PEER_REPLACED},
        "closed": CauseCode.MAINTENANCE,
        "slow": CauseCode.OPERATOR_RESTART,
        "retired": retired,
    }
    assert view.paused == {"paused-0": {"server"}}
    assert view.stored_files == {"NOTE": "kept by the scheduler"}
    assert view.plan_overrides["report"].parameters == {"TOPIC": "volumes"}
    configs = [view.pods[name].tasks[0].config_id for name in ("web-0", "web-1")]
    assert configs == [view.target_id, view.deployed_config_id]
    assert view.target_id != view.deployed_config_id


@each_capture
def test_all_is_as_the_release_showed_also_after_hours_and_after_the_next_start(capture):
    scheduler = Reopened(capture, upgraded(capture))
    assert_as_the_release_said(capture, scheduler)
    assert_causes_and_orders_are_kept(capture, scheduler)
    scheduler.run(HOURS)
    assert_nothing_is_touched(capture, scheduler)
    assert_as_the_release_said(capture, scheduler)
    following = Reopened(capture, scheduler.records)
    assert_nothing_is_touched(capture, following)
    assert_as_the_release_said(capture, following)


@each_capture
def test_a_maintenance_ends_on_the_same_volume_and_the_update_goes_on_with_its_canary(capture):
    scheduler = Reopened(capture, upgraded(capture))
    closed = answers(capture)["instances"]["closed-0"]
    scheduler.command(main_service(capture), CommandVerb.MAINTENANCE_END, closed["agent"])
    (operation,) = scheduler.of(ef.Accept)[0].operations
    (task,) = operation["launch"]["task_infos"]
    disks = (each.get("disk", {}) for each in task["executor"]["resources"] + task["resources"])
    volumes = [disk["persistence"]["id"] for disk in disks if "persistence" in disk]
    assert (task["name"], volumes) == ("closed-0-server", [closed["volumes"][0]["id"]])

    scheduler.command(main_service(capture), CommandVerb.PLAN_CONTINUE, "deploy", phase="web")
    killed = {kill.task_id for kill in scheduler.of(ef.Kill)}
    assert killed == {task_id(capture, "slow-0"), task_id(capture, "web-1")}


@pytest.mark.parametrize(
    "capture", [each for each in CAPTURES if each.about["format"] >= FIRST_WITH_BACKUPS], ids=str
)
def test_the_copy_in_the_repository_opens_too(capture):
    records = records_of_copy("latest", (capture.folder / "copy.json").read_bytes())
    scheduler = Reopened(capture, records)
    assert_nothing_is_touched(capture, scheduler)
    assert_as_the_release_said(capture, scheduler)
    view = scheduler.services[main_service(capture)]
    assert sorted(view.backup_records["backup-copy"].made) == ["node-0", "node-1", "node-2"]


@each_capture
def test_the_authority_opens_and_is_the_one_that_signed_for_the_running_tasks(capture):
    key = (capture.folder / "state.key").read_text()
    own, anew = OwnAuthority.from_record("any", upgraded(capture)[AUTHORITY_PATH], [key])
    assert not anew
    launch = next(each for each in capture.json("launches") if each["name"] == "node-0-server")
    secrets = json.loads(base64.b64decode(launch["data"]))["secrets"]
    (content,) = (each["content"] for each in secrets if each["file"] == "server.crt")
    certificate = x509.load_pem_x509_certificate(base64.b64decode(content))
    certificate.verify_directly_issued_by(own.signs.roots[0])


@each_capture
def test_the_present_executor_reads_the_launches(capture):
    for task in some(capture.json("launches"), "launches"):
        sent = json.loads(base64.b64decode(task["data"]))
        assert TaskLaunch.decode(task["data"]).command == sent["command"]
