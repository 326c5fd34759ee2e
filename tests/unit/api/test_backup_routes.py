"""Backups over the API: what the repositories have, and which can be restored."""

from dataclasses import replace
from typing import Any

import pytest
from fastapi.testclient import TestClient
from pydantic import TypeAdapter

from holdfast.api.context import AskMaster, no_master
from holdfast.api.routes.backups import BackupsBody
from holdfast.backup.restic import Backup, Found
from holdfast.core import events as ev
from holdfast.mesos.inventory import Inventory
from holdfast.service.model import BackupSpec, Constraint, Goal, Operator, TaskSpec
from tests.unit.api.pictures import SERVICE, Source, well
from tests.unit.api.serving import single_app

NIGHTLY = Backup("1a2b3c4d", "nightly", "etcd-0", 1700000000.0, "archive")
TASK = TaskSpec(
    *("backup-nightly", Goal.FINISH, "dump", 0.1, 256), backup=BackupSpec("nightly", "archive", "")
)


def client_of(
    source: Source, found: Found, ask_master: AskMaster = no_master, **pod: object
) -> TestClient:
    """Return a client of a service with such a backup, whose pod is otherwise as `pod` says."""
    changed = {"tasks": (*SERVICE.pods[0].tasks, TASK), "min_serving_copies": None, **pod}
    service = replace(SERVICE, pods=(replace(SERVICE.pods[0], **changed),))  # type: ignore[arg-type]
    source.view = replace(well(), service=service)
    app = single_app(
        source, names=["testserver"], find_backups=lambda *_: found, ask_master=ask_master
    )
    return TestClient(app)


def test_what_is_in_the_repositories_is_listed() -> None:
    client = client_of(Source(), Found((NIGHTLY,), {"second": "wrong password"}))
    body = TypeAdapter(BackupsBody).validate_python(client.get("/v1/backups").json())
    assert [each["id"] for each in body["backups"]] == ["1a2b3c4d"]
    assert body["unreadable"] == {"second": "wrong password"}


def test_a_backup_is_restored_into_its_instance() -> None:
    source = Source()
    assert client_of(source, Found((NIGHTLY,))).post("/v1/backups/1a2b3c4d/restore").is_success
    parameters = {"backup": "nightly", "snapshot": "1a2b3c4d"}
    assert source.commands == [ev.RestorePod("etcd-0", **parameters)]


def test_instances_with_copies_go_back_together_or_not_at_all() -> None:
    source = Source()
    third = replace(NIGHTLY, instance="etcd-2")
    for_all = replace(TASK, backup=BackupSpec("nightly", "archive", "", member="is-standby"))
    client = client_of(source, Found((third,)), min_serving_copies=2, tasks=(for_all,))
    for wrong in ("", "?force=true", "?all=etc", "?all=etcd-0"):
        assert client.post(f"/v1/backups/1a2b3c4d/restore{wrong}").status_code == 409
    assert client.post("/v1/backups/1a2b3c4d/restore?all=etcd").is_success
    chosen = {"backup": "nightly", "snapshot": "1a2b3c4d", "all": "etcd", "instance": "etcd-2"}
    assert source.commands == [ev.RestorePod("etcd-0", **chosen)]
    each = tuple(replace(NIGHTLY, id=f"0000000{i}", instance=f"etcd-{i}") for i in range(3))
    client = client_of(source, Found(each), min_serving_copies=2)
    assert client.post("/v1/backups/00000002/restore?all=etcd").is_success
    own = {"etcd-0": "00000000", "etcd-1": "00000001", "etcd-2": "00000002"}
    assert source.commands[1].own == own
    client = client_of(source, Found(each[1:]), min_serving_copies=2)
    answer = client.post("/v1/backups/00000002/restore?all=etcd")
    assert (answer.status_code, "etcd-0 has no backup" in answer.text) == (409, True)
    alone = client_of(Source(), Found((NIGHTLY,))).post("/v1/backups/1a2b3c4d/restore?all=etcd")
    assert (alone.status_code, "each is restored alone" in alone.text) == (409, True)


def test_the_answer_names_an_instance_that_gets_a_backup_of_an_earlier_run() -> None:
    each = [replace(NIGHTLY, id=f"0000000{i}", instance=f"etcd-{i}", run=2) for i in range(3)]
    each[1] = replace(each[1], at=NIGHTLY.at - 86400, run=1)
    client = client_of(Source(), Found(tuple(each)), min_serving_copies=2)
    told = client.post("/v1/backups/00000002/restore?all=etcd").json()["message"]
    assert "etcd-1 has no backup of that run, and gets the OLDER 00000001 of 2023-11-13" in told
    assert "etcd-0 has no" not in told


@pytest.mark.parametrize(
    ("sizes_left", "rule", "fit"),
    [
        ((1, 1, 1), Constraint("hostname", Operator.UNIQUE), 3),
        ((2, 0.9, 0.9, 1), Constraint("hostname", Operator.UNIQUE), 2),
        ((2, 1), Constraint("hostname", Operator.MAX_PER, "2"), 3),
        ((3, 0), Constraint("@zone", Operator.MAX_PER, "2"), 2),
        ((3, 0), Constraint("@zone", Operator.IS, "a"), 3),
        ((2.9, 0), Constraint("@zone", Operator.IS, "a"), 2),
    ],
)
def test_nothing_stops_for_a_restore_that_has_no_room(
    sizes_left: tuple[float, ...], rule: Constraint, fit: int
) -> None:
    size = sum(volume.size_mb for volume in SERVICE.pods[0].volumes)
    left = {f"agent-{index}": size * times for index, times in enumerate(sizes_left)}
    each = tuple(replace(NIGHTLY, id=f"0000000{i}", instance=f"etcd-{i}") for i in range(3))
    source = Source()
    client = client_of(
        *(source, Found(each), lambda _: Inventory((), (), frozenset(left), (), left)),
        min_serving_copies=2,
        placement=(rule,),
    )
    answer = client.post("/v1/backups/00000002/restore?all=etcd")
    assert answer.is_success == bool(source.commands) == (fit == 3)
    assert answer.is_success or f"room for {fit} of 3" in answer.text
    assert client.post("/v1/backups/00000002/restore?all=etcd&force=true").is_success


def test_a_restore_says_that_the_room_is_not_known_without_a_master() -> None:
    answer = client_of(Source(), Found((NIGHTLY,))).post("/v1/backups/1a2b3c4d/restore")
    assert answer.is_success
    assert "not known whether the agents have room: not connected" in answer.text


def with_log(restore: str) -> dict[str, Any]:
    """Return the pod with a backup that `restore` reads."""
    task = replace(TASK, backup=BackupSpec("nightly", "archive", restore))
    return {"tasks": (*SERVICE.pods[0].tasks, task)}


def test_a_point_in_time_is_handed_on_in_utc() -> None:
    source = Source()
    client = client_of(source, Found((NIGHTLY,)), **with_log('load "$RESTORE_TIME"'))
    for given in ("2023-11-15T01:00:00%2B01:00", "2023-11-15T00:00:00"):
        assert client.post(f"/v1/backups/1a2b3c4d/restore?time={given}").is_success
    times = [given.time for given in source.commands]
    assert times == ["2023-11-15T00:00:00+00:00"] * 2


@pytest.mark.parametrize(
    ("restore", "time", "code", "why"),
    [
        ("load", "2023-11-15T00:00:00Z", 409, "does not use $RESTORE_TIME"),
        ("RESTORE_TIMEOUT=3 load", "2023-11-15T00:00:00Z", 409, "does not use $RESTORE_TIME"),
        ("load $RESTORE_TIME", "yesterday", 409, "expected a time such as"),
        ("load $RESTORE_TIME", "2999-01-01T00:00:00Z", 409, "in the future"),
        ("load $RESTORE_TIME", "2023-11-14T00:00:00Z", 409, "Use backup 00000001"),
        ("load $RESTORE_TIME", "2022-11-14T00:00:00Z", 409, "There is no earlier backup"),
    ],
)
def test_a_time_that_cannot_be_reached_is_refused(
    restore: str, time: str, code: int, why: str
) -> None:
    source = Source()
    earlier = [replace(NIGHTLY, id=f"0000000{n}", at=NIGHTLY.at - n * 86400) for n in (1, 2)]
    other = replace(NIGHTLY, instance="etcd-1", id="0000000a", at=NIGHTLY.at - 80000)
    client = client_of(source, Found((NIGHTLY, other, *earlier)), **with_log(restore))
    answer = client.post(f"/v1/backups/1a2b3c4d/restore?time={time}")
    assert answer.status_code == code
    assert why in answer.json()["message"]
    assert source.commands == []


@pytest.mark.parametrize(
    ("backup", "pod", "code", "why"),
    [
        (replace(NIGHTLY, id="00000000"), {}, 404, "holdfast backup list"),
        (replace(NIGHTLY, instance="etcd-9"), {}, 409, "has no such instance"),
        (replace(NIGHTLY, name="weekly"), {}, 409, "backups.weekly"),
        (NIGHTLY, {"min_serving_copies": 1}, 409, "holdfast restore 1a2b3c4d --yes-all etcd"),
    ],
)
def test_what_cannot_be_restored_never_reaches_the_engine(
    backup: Backup, pod: dict[str, Any], code: int, why: str
) -> None:
    source = Source()
    answer = client_of(source, Found((backup,)), **pod).post("/v1/backups/1a2b3c4d/restore")
    assert answer.status_code == code
    assert why in answer.json()["message"]
    assert source.commands == []


def test_a_backup_that_requires_more_is_listed_and_never_reaches_the_engine() -> None:
    source = Source()
    later = replace(NIGHTLY, id="0000000f", requires=("teleport",), unsupported="it needs teleport")
    client = client_of(source, Found((later, NIGHTLY)))
    assert client.get("/v1/backups").json()["backups"][0]["requires"] == ["teleport"]
    for command in ("restore", "restore?force=true", "verify"):
        answer = client.post(f"/v1/backups/{later.id}/{command}")
        assert (answer.status_code, "teleport" in answer.text) == (409, True)
    assert "last good backup" in client.delete(f"/v1/backups/{NIGHTLY.id}").text
    assert source.commands == []
