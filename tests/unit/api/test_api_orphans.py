"""What the master has, told by whether the records explain it, and freed by name."""

from collections.abc import Collection
from dataclasses import replace
from typing import Any

import pytest
from fastapi.testclient import TestClient

from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.encryption import Keys, KeyState
from holdfast.core.volumes.quarantined import Quarantined
from holdfast.mesos.inventory import Inventory, NoInventory, parse_state
from tests.unit.api.many import PATH, ManySource
from tests.unit.api.pictures import SERVICE, Source, well
from tests.unit.api.serving import client_of, multi_app

VIEW = well()
ROLE = SERVICE.role
HELD = next(pod for pod in VIEW.pods.values() if pod.reservation is not None)


def reserved(
    resource_id: str, framework: str, principal: str | None = None, volume: str = ""
) -> dict[str, Any]:
    labels = {
        "resource_id": resource_id,
        "framework_id": framework,
        "service": SERVICE.name,
        "pod": "etcd-9",
    }
    reservation: dict[str, Any] = {
        "type": "DYNAMIC",
        "role": ROLE,
        "labels": {"labels": [{"key": k, "value": v} for k, v in labels.items()]},
    }
    if principal:
        reservation["principal"] = principal
    disk = {"disk": {"persistence": {"id": volume}}} if volume else {}
    return {
        "type": "SCALAR",
        "name": "disk" if volume else "cpus",
        "scalar": {"value": 2.0},
        "reservations": [reservation],
        **disk,
    }


def state(resources: list[dict[str, Any]], tasks: list[dict[str, Any]]) -> dict[str, Any]:
    return {
        "get_agents": {
            "agents": [
                {
                    "agent_info": {"id": {"value": "agent-7"}, "hostname": "host-7"},
                    "total_resources": resources,
                }
            ],
            "recovered_agents": [{"id": {"value": "agent-8"}, "hostname": "host-8"}],
        },
        "get_tasks": {"tasks": tasks},
        "get_executors": {},
    }


def task(id_: str, framework: str | None) -> dict[str, Any]:
    return {
        "task_id": {"value": id_},
        "framework_id": {"value": framework},
        "agent_id": {"value": "agent-7"},
        "resources": [reserved("r", "f")],
        "statuses": [{"timestamp": 1.0e9}],
    }


OURS = VIEW.framework_id or ""
assert HELD.reservation
STATE = state(
    [
        reserved(min(HELD.reservation.resource_ids), OURS),
        reserved("r-old", OURS),
        reserved("r-foreign", "f-other", volume="v-foreign"),
        reserved("r-unseen", "f-other"),
        reserved("r-theirs", "f-other", principal="somebody"),
    ],
    [task(HELD.tasks[0].id, OURS), task("lost", OURS), task("alien", "f-other")],
)


def kept(id_: str, kind: str, owner: str | None = None) -> Quarantined:
    return Quarantined(id_, kind, 2.0, "agent-7", "host-7", {}, 0.0, owner=owner)


@pytest.fixture
def source() -> Source:
    quarantined = {
        "r-old/cpus@agent-7": kept("r-old/cpus@agent-7", "cpus"),
        "v-foreign": kept("v-foreign", "volume", "f-other"),
    }
    return Source(replace(VIEW, quarantined=quarantined))


@pytest.fixture
def client(source: Source) -> TestClient:
    def ask(roles: Collection[str]) -> Inventory:
        return parse_state(STATE, frozenset(roles))

    return client_of(source, ask_master=ask)


def test_classes(client: TestClient) -> None:
    body = client.get("/v1/orphans").json()
    found = {item["name"]: (item["class"], item["applicable"]) for item in body["items"]}
    held = HELD.reservation
    assert held
    assert found == {
        f"{min(held.resource_ids)}/cpus@agent-7": ("explained", False),
        "r-old/cpus@agent-7": ("forgotten", True),
        "v-foreign": ("foreign", True),
        "r-unseen/cpus@agent-7": ("foreign", False),
        "r-theirs/cpus@agent-7": ("foreign", False),
        HELD.tasks[0].id: ("explained", False),
        "lost": ("forgotten", True),
        "alien": ("foreign", False),
    }
    owners = {item["owner"] for item in body["items"] if "owner" in item}
    assert owners == {"f-other"}
    assert "host-8" in body["silent"]
    assert held.hostname in body["silent"], "the master does not list its agent"


def test_what_other_services_of_the_framework_have_is_no_orphan() -> None:
    """All have one framework id, and what is reserved for their roles has it as a label."""
    held = HELD.reservation
    assert held
    spec = replace(SERVICE, name="other")
    other = replace(VIEW, service=spec, pods={"etcd-9": replace(HELD, index=9)}, retired={})
    idle = replace(VIEW, pods={}, retired={}, quarantined={})
    resources = [reserved(min(held.resource_ids), OURS)]
    tasks = [task(HELD.tasks[0].id, OURS), task("lost", OURS)]
    source = ManySource(
        view=replace(ManySource().view, services={SERVICE.name: idle, "other": other})
    )

    def ask(roles: Collection[str]) -> Inventory:
        return parse_state(state(resources, tasks), frozenset(roles))

    client = TestClient(multi_app(source, ask_master=ask, names=["testserver"]))
    items = {item["name"]: item for item in client.get(f"{PATH}/orphans").json()["items"]}
    theirs = [f"{min(held.resource_ids)}/cpus@agent-7", HELD.tasks[0].id]
    assert {name for name in items if items[name]["applicable"]} == {"lost"}
    for name in theirs:
        assert (items[name]["class"], items[name]["pod"]) == ("explained", "etcd-9 of other")
        answer = client.post(f"{PATH}/orphans/apply", json={"names": ["lost", name]})
        assert answer.status_code == 409
        assert "etcd-9 of other" in answer.json()["message"]
    assert not source.commands


def test_all_services_of_a_framework_are_asked_about_at_once() -> None:
    """What none explains goes, as ordered, to the service that keeps it; others stay explained."""
    held = HELD.reservation
    assert held
    kept_by = {"r-old/cpus@agent-7": kept("r-old/cpus@agent-7", "cpus")}
    spec = replace(SERVICE, name="idle")
    idle = replace(VIEW, service=spec, configs={"c": spec}, pods={}, retired={}, quarantined={})
    views = {"idle": idle, SERVICE.name: replace(VIEW, quarantined=kept_by)}
    source = ManySource(view=replace(ManySource().view, services=views))
    asked: list[Collection[str]] = []

    def ask(roles: Collection[str]) -> Inventory:
        asked.append(roles)
        return parse_state(STATE, frozenset(roles))

    client = TestClient(multi_app(source, ask_master=ask, names=["testserver"]))
    body = client.get("/v1/orphans").json()
    assert set(asked[0]) == {ROLE, "idle-role"}
    assert "host-8" in body["silent"]
    items = {item["name"]: item for item in body["items"]}
    assert items[HELD.tasks[0].id]["pod"].endswith(f" of {SERVICE.name}")
    assert items[HELD.tasks[0].id]["class"] == "explained"
    free = {name for name, item in items.items() if item["applicable"]}
    assert free == {"r-old/cpus@agent-7", "lost"}
    refused = client.post("/v1/orphans/apply", json={"names": ["lost", HELD.tasks[0].id]})
    assert refused.status_code == 409
    assert not source.commands
    answer = client.post("/v1/orphans/apply", json={"names": ["r-old/cpus@agent-7"]})
    assert answer.status_code == 200, answer.text
    assert [(c.verb, c.target) for c in source.commands] == [
        (CommandVerb.VOLUMES_DESTROY, "r-old/cpus@agent-7")
    ]


def test_named_ones_become_orders(client: TestClient, source: Source) -> None:
    names = ["r-old/cpus@agent-7", "lost"]
    answer = client.post("/v1/orphans/apply", json={"names": names})
    assert answer.status_code == 200
    assert [(c.verb, c.target) for c in source.commands] == [
        (CommandVerb.VOLUMES_DESTROY, "r-old/cpus@agent-7"),
        (CommandVerb.ORPHANS_KILL, "lost"),
    ]


def test_what_is_foreign_goes_only_when_its_owner_is_named(
    client: TestClient, source: Source
) -> None:
    for order in (
        {"names": ["v-foreign"]},
        {"names": ["v-foreign"], "owner": OURS},
        {"names": ["v-foreign", "r-old/cpus@agent-7"], "owner": "f-other"},
    ):
        answer = client.post("/v1/orphans/apply", json=order)
        assert answer.status_code == 409, order
    assert not source.commands
    answer = client.post("/v1/orphans/apply", json={"names": ["v-foreign"], "owner": "f-other"})
    assert answer.status_code == 200
    (given,) = source.commands
    assert (given.verb, given.target) == (CommandVerb.VOLUMES_DESTROY, "v-foreign")
    assert given.owner == "f-other"


def test_what_a_former_id_of_the_framework_made_is_no_strangers() -> None:
    view = replace(VIEW, framework_id="f-new", former_framework_ids=(OURS,))

    def ask(roles: Collection[str]) -> Inventory:
        return parse_state(state([reserved("r-old", OURS)], []), frozenset(roles))

    client = client_of(Source(view), ask_master=ask)
    (item,) = client.get("/v1/orphans").json()["items"]
    assert item["class"] == "forgotten"


@pytest.mark.parametrize(
    ("name", "status"),
    [("nobody", 404), ("alien", 409), ("r-theirs/cpus@agent-7", 409), (HELD.tasks[0].id, 409)],
)
def test_one_that_cannot_be_freed_stops_all(
    client: TestClient, source: Source, name: str, status: int
) -> None:
    answer = client.post("/v1/orphans/apply", json={"names": ["lost", name]})
    assert answer.status_code == status
    assert not source.commands


@pytest.mark.parametrize(
    "body",
    [
        *(b"", b"[]", b'{"names": []}', b'{"names": [1]}', b'{"x": 1}'),
        *(b'{"owner": "f"}', b'{"names": ["a"], "owner": 1}', b'{"names": ["a"], "x": 1}'),
    ],
)
def test_bodies_that_name_nothing(client: TestClient, source: Source, body: bytes) -> None:
    assert client.post("/v1/orphans/apply", content=body).status_code == 400
    assert not source.commands


def test_a_master_that_does_not_tell(source: Source) -> None:
    def ask(roles: Collection[str]) -> Inventory:
        raise NoInventory("no answer in time")

    client = client_of(source, ask_master=ask)
    for answer in (
        client.get("/v1/orphans"),
        client.post("/v1/orphans/apply", json={"names": ["lost"]}),
    ):
        assert answer.status_code == 503
        assert "no answer in time" in answer.json()["message"]
    assert not source.commands


@pytest.mark.parametrize(("holder", "status"), [("unknown", 409), ("leaving", 200)])
def test_a_volume_that_mesos_says_is_held_is_not_destroyed(holder, status):
    """Unless it is held by the instance that has just left it, which is being stopped."""
    ((id_, left),) = VIEW.retired.items()
    (volume,) = left.reservation.volumes
    former = replace(left.former_record, executor={"executor_id": {"value": "leaving"}})
    source = Source(replace(VIEW, retired={id_: replace(left, former_record=former)}))
    info = {
        "executor_id": {"value": holder},
        "framework_id": {"value": OURS},
        "resources": [reserved("r", OURS, volume=volume.id)],
    }
    executors = [{"executor_info": info, "agent_id": {"value": "agent-7"}}]
    told = {**STATE, "get_executors": {"executors": executors}}
    client = client_of(source, ask_master=lambda roles: parse_state(told, frozenset(roles)))
    answer = client.delete(f"/v1/volumes/{volume.id}")
    assert answer.status_code == status
    assert len(source.commands) == (status == 200)
    assert ("executor unknown on host-7" in answer.text) == (status == 409)


def test_no_key_is_shredded_while_the_master_does_not_tell():
    """After --restore-records the key of a volume in use can be known, and the volume not."""

    def ask(roles):
        raise NoInventory("no answer in time")

    keys = Keys({"newer": KeyState(SERVICE.name)})
    source = Source(replace(VIEW, shortage=replace(VIEW.shortage, keys=keys)))
    answer = client_of(source, ask_master=ask).post("/v1/volumes/newer/shred")
    assert (answer.status_code, source.commands) == (503, [])
    assert "no answer in time. Nothing was changed" in answer.json()["message"]


def test_an_idle_volume_of_marathon_in_a_shared_role_is_left_to_marathon():
    service = replace(SERVICE, group_role="team")
    view = replace(VIEW, service=service, configs=dict.fromkeys(VIEW.configs, service))
    volume = reserved("", "", volume="app#data#1")
    labels = {"labels": [{"key": "marathon_framework_id", "value": "m"}]}
    volume["reservations"][0] |= {"role": "team", "labels": labels}
    told = parse_state(state([volume], []), frozenset({"team"}))
    (item,) = client_of(Source(view), ask_master=lambda _: told).get("/v1/orphans").json()["items"]
    assert (item["class"], item["applicable"]) == ("foreign", False)
    assert item["hint"].startswith("another scheduler")


def test_a_task_of_a_lost_agent_is_not_said_to_run(source):
    away = [task(id_, OURS) | {"agent_id": {"value": "gone"}} for id_ in (HELD.tasks[0].id, "lost")]
    told = state([], []) | {"get_tasks": {"unreachable_tasks": away}}
    client = client_of(source, ask_master=lambda roles: parse_state(told, frozenset(roles)))
    items = client.get("/v1/orphans").json()["items"]
    assert ["its agent is unreachable" in item["hint"] for item in items] == [True, True]
