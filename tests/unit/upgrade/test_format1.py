"""The conversion of the records of release 0.1.0."""

from copy import deepcopy

import pytest

from holdfast.core.framework.config import Framework
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.records.load import open_ledger
from holdfast.service.admission.commands import command_ids
from holdfast.service.encode import from_json
from holdfast.state.memory import MemoryStore
from holdfast.upgrade.errors import CannotUpgrade
from holdfast.upgrade.format1 import to_format_2
from holdfast.upgrade.format2 import to_format_3
from holdfast.upgrade.formats import format_of
from tests.unit.core.world import SETTINGS, scheduler_of
from tests.unit.upgrade.first_release import SVC_YML, read, records

RETIRED = "retired/id1025"
UNINSTALLING = {"at": 5.0, "deregistering": False, "forgotten": [], "left": []}


def definition(stored):
    (found,) = [record for path, record in stored.items() if "configs/" in path]
    return found


def ledger_of(stored):
    converted = to_format_3(to_format_2(stored))
    own = {path[3:]: record for path, record in converted.items() if path.startswith("db:")}
    return open_ledger(own, read())


def of_many(name="/team/db", key="team__db"):
    """The same service in a framework of many."""
    own = records()
    definition(own)["name"] = name
    hosted = {"name": name, "yaml": SVC_YML, "environment": {}, "files": {}}
    shared = {"multi": {}, "framework": own["framework"], f"services/{key}": hosted}
    return shared | {f"{key}:{path}": record for path, record in own.items()}


def test_the_input_stays_and_its_order_does_not_matter():
    stored = records()
    converted = to_format_2(stored)
    assert stored == records()
    assert list(to_format_2(dict(reversed(stored.items()))).items()) == list(converted.items())


def test_the_records_of_a_single_service_move_below_its_name():
    stored = records() | {"certificate-authority": {"key": "k"}, "cordons/h": {"hostname": "h"}}
    definition(stored)["name"] = "/team/db"
    converted = to_format_2(stored)
    at_the_top = {path for path in converted if not path.startswith("team__db:")}
    assert at_the_top == {"certificate-authority", "framework", "leaders"}
    assert len(converted) == len(stored) + 1
    target = converted["team__db:target"]["id"]
    assert target == "d6c387b5-2ba0-4117-b397-5725e87856e4"
    assert f"team__db:configs/{target}" in converted


def test_many_services_open_with_what_they_were_added_with():
    stored = of_many()
    converted = to_format_3(to_format_2(stored))
    assert "team__db:framework" not in converted
    framework = Framework("many", "root", "db-principal", "zk:2181")
    scheduler = FrameworkScheduler(converted, framework, SETTINGS, str, 0.0, scheduler="ours")
    view = scheduler.view(0.0)
    assert view.hosted["/team/db"].yaml == SVC_YML
    assert set(view.services["/team/db"].pods) == {"db-0", "db-1", "web-0"}


def test_secrets_of_many_services_keep_their_paths():
    stored = of_many()
    secret = {"name": "s", "secret": "a/b", "env_key": "B", "file": None}
    definition(stored)["pods"][0]["secrets"] = [secret]
    converted = to_format_2(stored)
    assert definition(converted)["pods"][0]["secrets"] == [secret]
    assert converted["shared-secrets"] == {"paths": ["a/b"]}


def test_unknown_records_and_keys_are_kept():
    stored = records() | {"notes/a": {"b": 1}}
    pod, retired = stored["pods/db-0"], stored[RETIRED]
    for record in (pod, pod["reservation"], pod["tasks"][0], retired, stored["framework"]):
        record["note"] = "kept"
    converted = to_format_2(stored)
    assert converted["notes/a"] == {"b": 1}
    assert str(converted).count("'note': 'kept'") == 5


def test_a_definition_waits_no_longer_than_it_did():
    assert [pod.min_ready_secs for pod in ledger_of(records()).service.pods] == [0, 0]


def test_the_command_of_a_disruption_check_may_still_run():
    stored = records()
    definition(stored)["pods"][0]["disruption_check"] = {"url": "", "command": "./ask\n"}
    converted = to_format_2(stored)
    (allowed,) = command_ids(from_json(definition(converted)))
    assert converted["db:file-commands"] == {"ids": [allowed]}


def test_a_reservation_keeps_the_framework_id_of_its_labels():
    stored = records() | {"framework": {"id": "later"}}
    stored["pods/db-0"]["reservation"]["attributes"] = {"rack": "r1"}
    assert to_format_2(stored)["framework"] == {"id": "later", "former": ["framework"]}
    held = ledger_of(stored).pods["db-0"].reservation
    assert (held.framework_id, held.attributes, held.used) == ("framework", {"rack": ("r1",)}, True)


def test_the_messages_that_decide_become_those_of_0_2_0():
    stored = records()
    first, second = stored["pods/db-0"]["tasks"]
    first["message"] = "its whole place was offered again, so it does not run"
    second["message"] = "its agent is back under another id, and nothing uses its volumes"
    assert [task["message"] for task in to_format_2(stored)["db:pods/db-0"]["tasks"]] == [
        "the agent offered the whole reservation again, so nothing runs there",
        "its agent is back with another id, and nothing uses its volumes",
    ]


@pytest.mark.parametrize("deployed", [True, False])
def test_a_spared_task_stays_done(deployed):
    stored = records()
    pod = stored["pods/db-0"]
    pod |= {"spared": ["format"], "tasks": pod["tasks"][1:]}
    pod["deployed"] = pod["deployed"] if deployed else None
    ledger = ledger_of(stored)
    assert ledger.configs.is_deployed(ledger.pods["db-0"], ledger.target_id)


@pytest.mark.parametrize("instance", ["db-1", "removed-type-1"])
def test_a_retired_task_whose_definition_was_deleted_gets_one(instance):
    stored = records()
    task = deepcopy(stored["pods/db-1"]["tasks"][1])
    task |= {"id": "former", "config": "0" * 32, "reached": "0" * 32, "state": "TASK_UNREACHABLE"}
    stored[RETIRED] |= {"pod": instance, "tasks": [task]}
    ledger = ledger_of(stored)
    (left,) = ledger.retired.values()
    assert (left.pod, ledger.owner_of("former")) == (instance, left.id)
    assert ledger.spec_of(left.former_record).task("node")
    assert left.tasks[0].stop_cause, "after `volumes restore` it must restart"


def test_a_reservation_whose_launch_never_started_has_no_data():
    stored = records()
    stored[RETIRED] |= {"reason": "the launch never started", "tasks": []}
    (left,) = ledger_of(stored).retired.values()
    assert (
        left.former_record.may_hold_data,
        left.former_record.tasks_counted_as_done,
        left.former_record.pending_hook,
    ) == (
        False,
        {},
        "create",
    )


def test_an_uninstall_is_one_of_the_framework_and_of_its_service():
    stored = records() | {"uninstalling": UNINSTALLING | {"left": [["v", "volume", 1, "h"]]}}
    converted = to_format_2(stored)
    own = UNINSTALLING | {"left": [["v", "volume", 1, "h", None]]}
    assert (converted["db:uninstalling"], converted["uninstalling"]) == (own, own | {"many": False})


def test_an_uninstall_that_has_deleted_the_definition_ends():
    stored = {"uninstalling": UNINSTALLING, "target": records()["target"]}
    store = MemoryStore()
    store.commit(list(to_format_3(to_format_2(stored)).items()))
    assert scheduler_of(read(), store, 0.0, uninstall=True).is_deregistering


@pytest.mark.parametrize("kind", [{}, {"many": True}])
def test_the_last_record_of_an_uninstall_tells_the_format(kind):
    stored = {"uninstalling": UNINSTALLING | kind | {"left": [["v", "volume", 1, "h"]]}}
    assert (format_of(1, stored), format_of(1, to_format_2(stored))) == (1, 2)


@pytest.mark.parametrize(
    ("change", "words"),
    [
        (lambda s: s["pods/db-0"].pop("tasks"), "record pods/db-0 .* has no key 'tasks'"),
        (lambda s: s[RETIRED].update(pod="db"), f"record {RETIRED} .* wrong form"),
        (lambda s: s["target"].update(id="other"), "record target .* configs/other is missing"),
        (lambda s: s.pop("target"), "record target .* is missing"),
        (lambda s: s.update({"db:target": {}}), "record db:target .* only later releases"),
    ],
)
def test_what_cannot_be_converted_is_named(change, words):
    stored = records()
    change(stored)
    with pytest.raises(CannotUpgrade, match=f"{words}.* Restore the record"):
        to_format_2(stored)
