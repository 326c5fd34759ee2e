"""Records of format 2 get codes for their sentences, and keys for their lists."""

import json
from copy import deepcopy
from dataclasses import replace

import pytest

from holdfast.core.records.backups import backup_from_json
from holdfast.core.records.causes import NO_MESSAGE, Cause, CauseCode
from holdfast.core.records.encode import pod_from_json, pod_to_json, retired_from_json
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.load import BadRecord, open_ledger
from holdfast.core.records.pods import BackupSource, Predecessor
from holdfast.core.records.reservations import Port, Volume
from holdfast.core.records.task_records import TaskCertificates
from holdfast.notify.incidents import INCIDENT
from holdfast.notify.subjects import SCHEDULER, Subject, SubjectKind
from holdfast.upgrade.errors import CannotUpgrade
from holdfast.upgrade.format2 import to_format_3
from tests.simulation.rewording.format2_writer import RETIREMENTS, SENTENCES
from tests.unit.core.made_up_offers import service

MOUNT = {"type": "MOUNT", "mount": {"root": "/m"}}
TASK = {
    "name": "node",
    "id": "db-0-node__1",
    "config": "c",
    "state": "TASK_KILLED",
    "ready": False,
    "message": "",
    "since": 5.0,
    "launched": 1.0,
    "reached": "c",
    "run": "",
    "stopping": None,
    "failures": 0,
    "not_before": 0.0,
    "paused": False,
}
RESERVATION = {
    "resource_id": "r",
    "agent_id": "agent-1",
    "hostname": "host-1",
    "ip": "10.0.0.1",
    "region": None,
    "zone": None,
    "attributes": {},
    "cpus": 1.0,
    "memory_mb": 64.0,
    "ports": [["node", "web", 80], ["node", "own", 81, False]],
    "volumes": [["v1", "r1", "data", 10.0], ["v2", "r2", "log", 20.0, MOUNT, "provider"]],
    "confirmed": True,
    "gpus": 0.0,
    "pre_reserved_role": "*",
    "framework_id": "framework",
    "used": True,
    "seen": None,
}


def record(task=(), **changes):
    """Return the record of an instance in format 2."""
    return {
        "type": "db",
        "index": 0,
        "reservation": deepcopy(RESERVATION),
        "tasks": [{**TASK, **dict(task)}],
        "executor": None,
        "deployed": "c",
        "hook": None,
        "replaced": None,
        "spared": {},
        "restart": "",
        "replace_at": None,
        **changes,
    }


def converted(data, path="db:pods/db-0"):
    return to_format_3({path: data})[path]


def pod(task=(), **changes):
    return pod_from_json(converted(record(task, **changes)))


def retired(reason):
    data = {"id": "left", "former": record(), "reason": reason, "at": 9.0}
    return retired_from_json(converted(data, "db:retired/left"))


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("its agent was drained", "drained"),
        ("its whole place was offered again, so it does not run", "vacant"),
        ("the agent offered the whole reservation again, so nothing runs there", "vacant"),
        ("its agent is back under another id, and nothing uses its volumes", "back_as_another"),
        ("its agent is back with another id, and nothing uses its volumes", "back_as_another"),
        ("exit code 1: its agent was drained", "other"),
        ("exit code 1: backup 0123abcd of db-0", "other"),
    ],
)
def test_a_message_gets_its_code_and_keeps_its_words(text, code):
    assert pod({"message": text}).tasks[0].message == Cause(CauseCode(code), text)


def test_a_finished_task_that_made_a_backup():
    made = {"state": "TASK_FINISHED", "message": "exit code 0: backup 0123abcd of db-0: 9 bytes"}
    left = {**made, "message": "exit code 0: db-0 leaves this backup to another instance"}
    assert pod(made).tasks[0].message.code is CauseCode.BACKUP_MADE
    assert pod(left).tasks[0].message.code is CauseCode.OTHER


def test_empty_sentences_are_no_causes():
    found = pod()
    assert (found.tasks[0].message, found.tasks[0].stop_cause) == (NO_MESSAGE, None)
    assert found.pending_restart is None


def test_every_reason_to_stop_or_retire_gets_its_code():
    of_messages = {"drained", "vacant", "back_as_another", "backup_made"}
    for code in SENTENCES.keys() - of_messages:
        text = SENTENCES[code].format(subject="data")
        subject = "data" if text != SENTENCES[code] else ""
        assert pod({"stopping": text}).tasks[0].stop_cause == Cause(CauseCode(code), text, subject)
    for code, sentence in RETIREMENTS.items():
        assert retired(sentence.format(subject="0123abcd")).reason.code == code


def test_growing_and_shrinking_are_told_apart():
    grows = pod(restart="its volume data grows to 20 MB").pending_restart
    shrinks = pod(restart="its volume log shrinks to 5 MB").pending_restart
    assert (grows.code, grows.subject) == (CauseCode.VOLUME_GROWS, "data")
    assert (shrinks.code, shrinks.subject) == (CauseCode.VOLUME_SHRINKS, "log")


def test_a_group_is_of_one_backup_whatever_its_words_are():
    one, other = retired("restored from backup 0123abcd"), retired("restored from backup 4567abcd")
    assert replace(one, reason=replace(one.reason, text="reworded")).group == one.group
    assert None not in (one.group, other.group)
    assert one.group != other.group
    assert retired("restored v1 in its place").group is None


def test_lists_get_keys():
    failed = ["disk_full", "exit code 1: volume data is full: 0 of 9 MB are free", 5.0, 2, 1.0]
    data = record({"certified": [9.0, "ca"], "failed": failed}, replaced=["ip", "host", "b", "s"])
    found = pod_from_json(converted(data))
    assert found.reservation.ports == (Port("node", "web", 80), Port("node", "own", 81, False))
    assert found.reservation.volumes == (
        Volume("v1", "r1", "data", 10.0),
        Volume("v2", "r2", "log", 20.0, MOUNT, "provider"),
    )
    assert found.predecessor == Predecessor("ip", "host", BackupSource("b", "s"))
    assert found.tasks[0].certificates == TaskCertificates(9.0, "ca")
    assert found.tasks[0].last_failure.full_volumes == ("data",)
    assert json.loads(json.dumps(pod_to_json(found))) == converted(data), "as it would be written"


def test_records_that_share_parts_are_converted_each_by_itself():
    first = record()
    second = record(index=1, reservation=first["reservation"])
    found = to_format_3({"db:pods/db-0": first, "db:pods/db-1": second})
    assert list(found.values()) == [converted(first), converted(second)]
    assert first == record()


def test_other_forms_of_those_lists():
    assert pod(replaced=["ip", "host"]).predecessor == Predecessor("ip", "host")
    source = ["b", "s", "", "db-1", "other"]
    assert pod(replaced=["", "", *source]).restore_source == BackupSource(*source)
    assert (
        pod({"failed": ["eaten", "", 5.0, 1, 5.0]}).tasks[0].last_failure.kind is FailureKind.OTHER
    )


def test_trials_of_a_backup():
    trials = {"db-0": [1.0, ""], "db-1": [2.0, "it failed"]}
    data = {"plan": "backup-a", "since": 0.0, "made": {}, "trials": trials}
    good, bad = backup_from_json(converted(data, "db:backups/backup-a")).trials.values()
    assert (good.fault, bad.fault) == (None, Cause(CauseCode.TRIAL_FAILED, "it failed"))


def test_an_incident_stays_about_the_same_subjects():
    expected = {
        "db-0": Subject("db", "db-0"),
        "svc.yml": Subject("db", "", SubjectKind.DEFINITION),
        "endpoint primary": Subject("db", "primary", SubjectKind.ENDPOINT),
        "volume data of db-0": Subject("db", "data", SubjectKind.VOLUME, "db-0"),
        "backup-nightly of db": Subject("db", "backup-nightly", SubjectKind.BACKUP, "db"),
    }
    data = {"id": "1", "route": "r", "kind": "failure", "since": 1.0}
    data |= {"subjects": [["db", label] for label in expected], "left": [["", "scheduler"]]}
    incident = INCIDENT.from_json(converted(data, "incidents/1"))
    assert (incident.subjects, incident.left) == (set(expected.values()), {SCHEDULER})


def test_what_is_unknown_is_kept_and_the_input_is_not_changed():
    records = {
        "db:pods/db-0": record({"mount": "held", "later": [1]}, later={"a": 1}),
        "db:files/pods/x": {"content": "its agent was drained"},
        "db:later": {"message": "its agent was drained"},
        "incidents/damaged": {"subjects": 7},
    }
    before = deepcopy(records)
    result = to_format_3(records)
    assert records == before
    assert to_format_3(result) == result
    found = result.pop("db:pods/db-0")
    assert (found["later"], found["tasks"][0]["later"]) == ({"a": 1}, [1])
    assert found["tasks"][0]["mount"] == "held"
    assert result == {path: data for path, data in before.items() if path != "db:pods/db-0"}


@pytest.mark.parametrize(
    "damaged",
    [
        {"type": "db"},
        record({"stopping": 7}),
        record(replaced=["ip", "host", "backup"]),
        record(reservation={**RESERVATION, "volumes": [["v", "r", "data", 1, None, None, "key"]]}),
    ],
)
def test_what_is_not_of_format_2_is_refused(damaged):
    with pytest.raises(CannotUpgrade, match="the record db:pods/db-0 is not one of format 2"):
        converted(damaged)


@pytest.mark.parametrize(
    "unreadable",
    [
        record({"message": "its agent was drained"}),
        converted(record({"message": {"code": "later", "text": "its agent was drained"}})),
        converted(record(restart={"code": "later", "text": ""})),
    ],
)
def test_the_core_guesses_nothing_from_a_sentence_or_an_unknown_code(unreadable):
    with pytest.raises(BadRecord, match="pods/db-0"):
        open_ledger({"pods/db-0": unreadable}, service())
