"""Finds every way to read a service's data or to give an instance a place, and checks its judge.

`Guardrails.reads` judges reads, and `location_breach` judges places. A new function, command,
route or key that these tests find must pass its judge, or get a row that says why it needs none.
"""

import ast
import re
from dataclasses import fields, is_dataclass

import pytest

from holdfast.core import operator_commands
from holdfast.inputs.keys import Keys
from holdfast.service import vocabulary
from tests.source_index import Function, functions, reaches, where


def judges_read(function: Function) -> bool:
    return any(ast.unparse(call.func).endswith("rails.reads") for call in function.calls)


def judges_place(function: Function) -> bool:
    return function.name == "core.placement.guardrails:location_breach"


def read(judge):
    return judge, judges_read


def place(judge):
    return judge, judges_place


NEW_PLACE = place("core.placement.evaluate:place_new_instance")
START = place("core.offers.start_checks:refuse_forbidden_start")
MOVE = place("core.moves.target:why_target_unusable")
ADOPTION = place("core.adoption.commands:start")
RETURN = place("core.volumes.from_agent:_former")
RESTORE = read("core.backups.restore_checks:choose_backups")
FROM_BACKUP = read("core.backups.choice:choose_for_new_service")
TEST_RESTORE = read("core.commands.backups:verify_backup")
CLONE = read("core.replicated.supply:_request_volume")
FOLDER = read("backup.tool_folders:folder_refusals")

SAME_PLACE = "it changes the record of a place that the instance has already"
RECORDS = "it reads or rebuilds the record of what exists already"
NO_DATA = "it gives no instance any data or place"

PLACES = {
    "core.adoption.commands:_reservation": ADOPTION,
    "core.adoption.runner:_adopt": ADOPTION,
    "core.adoption.runner:_give_back": ADOPTION,
    "core.launch.launcher:launch": START,
    "core.placement.evaluate:place_on_reservation": START,
    "core.moves.switch:switch": MOVE,
    "core.volumes.duplicate_commands:_on_offering_host": place(
        "core.volumes.duplicate_commands:use_duplicate"
    ),
    "core.volumes.from_agent:revived": RETURN,
    "core.moves.switch:give_up_target": "it retires the target of a move",
    **dict.fromkeys(
        (
            "core.adoption.runner:_update_agent_ids",
            "core.instances.volumes:put_volume",
            "core.last_launch:task_info",
            "core.moves.offers:_launch_sender",
            "core.offers.cannot_encrypt:leave_agent",
            "core.offers.guardrails:record_fault_domain",
            "core.offers.relabelling:_store_reservation",
            "core.offers.returned_agents:record_returned_agent",
            "core.offers.unexpected_resources:_update_retired_location",
            "core.offers.unreachable_agents:_with_tasks_lost",
            "core.records.first_time_work:protect_outdated_instance",
            "core.stamps.mismatches:without_resolved_mismatches",
            "core.stamps.reports:pod_with_reported_stamps",
            "core.tasks.status:_with_confirmed_reservation",
        ),
        SAME_PLACE,
    ),
    **dict.fromkeys(
        (
            "core.records.encode:pod_from_json",
            "core.records.encode:reservation_from_json",
            "rebuild.pod:_reservation",
            "rebuild.pod:pod_record",
            "rebuild.pod:retired_record",
        ),
        RECORDS,
    ),
    "mesos.sandbox:_after_restart": NO_DATA,
}

READS = {
    "core.backups.choice:sources": RESTORE,
    "core.backups.restore_checks:_restore_of": RESTORE,
    "core.replicated.supply:_clone_source": CLONE,
    "core.volumes.from_storage:_copy_of": read("core.volumes.from_storage:_former"),
    "secrets.delivery:_tool_folder": FOLDER,
    "secrets.delivery:tool_folder_fault": NO_DATA,
    "agent.backup.main:main": RESTORE,
    "core.records.half_restored:": RECORDS,
    "core.records.half_restored:source_from_text": RECORDS,
    "rebuild.restores:last_restore": RECORDS,
    "rebuild.service:_take_former_data_away": RECORDS,
}

COMMANDS = {
    "MovePod": MOVE,
    "EmptyHost": MOVE,
    "ReplacePod": NEW_PLACE,
    "FailOverPod": NEW_PLACE,
    "Recover": NEW_PLACE,
    "RestoreVolume": RETURN,
    "StartAdoption": ADOPTION,
    "RestorePod": RESTORE,
    "VerifyBackup": TEST_RESTORE,
    "DefineService": read("api.routes.services:host_service"),
    "AskRestoreTimes": "it only asks the service about its own backup",
    **dict.fromkeys(("DeleteBackup", "DestroyVolume", "KillOrphan", "SwitchOver"), NO_DATA),
    **dict.fromkeys(("SnapshotVolume", "UninstallService"), NO_DATA),
}

ROUTES = {
    "adoption:plan_adoption": place("api.routes.adoption:plan_adoption"),
    "adoption:start_adoption": ADOPTION,
    "evacuations:empty_host": MOVE,
    "moves:move_pod": MOVE,
    "services:host_service": FROM_BACKUP,
    "repositories:list_backups_of": "it lists backups, without their content",
    **dict.fromkeys(
        (
            "agents:list_agents",
            "evacuations:show_emptying",
            "repositories:password_change",
            "maintenance:end_maintenance",
            "maintenance:start_maintenance",
            "repositories:change_password",
            "switchovers:switch_over",
            "volumes:destroy_volume",
        ),
        NO_DATA,
    ),
}

KEYS = {
    "TOOL_FOLDER.service": FOLDER,
    "TOOL_FOLDER.repository": FOLDER,
    "POD.tool-folders": FOLDER,
    "CLONE.service": CLONE,
    "CLONE.snapshot": CLONE,
    "VOLUME.clone": CLONE,
    "BACKUP.to": RESTORE,
    **dict.fromkeys(
        ("POD.host-volumes", "HOST_VOLUME.host-path"),
        "a directory of the agent has no class; docs/secure/guardrails.md names this limit",
    ),
    **dict.fromkeys(("BACKUP.snapshot", "GROW.up-to", "MOUNT.from", "NETWORK.host-ports"), NO_DATA),
}

NAMES_A_SOURCE_OR_PLACE = re.compile(
    r"(^|[_-])(service|sources?|from|found|backup|snapshot|folders?|clone|repository|owner|survey"
    r"|to|host|agent|region|zone)($|[_-])"
)


def assigns_a_place(function: Function) -> bool:
    for call in function.calls:
        name, given = function.called(call), {each.arg: each.value for each in call.keywords}
        holds = "reservation" in given and ast.unparse(given["reservation"]) != "None"
        if (
            name == "Reservation"
            or (name == "Pod" and (holds or len(call.args) > 2))
            or (name == "replace" and (holds or "agent_id" in given))
        ):
            return not function.name.startswith("holdfast_")  # only the scheduler places instances
    return False


def names_data(function: Function) -> bool:
    ways = {
        "core.records.pods:BackupSource",
        "agent.ceph.rules.requests:Source",
        "agent.backup.tool_folder:described",
    }
    calls = [ast.unparse(call.func) for call in function.calls]
    return any(
        function.imported.get(each) in ways or each.endswith(("tool_folder.described", ".sources"))
        for each in calls
    )


def assert_judged(found, table, passes=lambda _: False):
    """Each way that was `found` has a row, unless it `passes` its judge by itself."""
    missing = sorted(each for each in found if each not in table and not passes(each))
    assert not missing, f"call the judge in {missing}, or add a row that names it or says why not"
    assert not table.keys() - found, "these rows are obsolete"
    rows = [row for row in table.values() if not isinstance(row, str)]
    assert [name for name, goal in rows if not reaches(name, goal)] == []


def test_each_function_that_assigns_a_place_is_judged():
    assert_judged(where(assigns_a_place), PLACES, lambda name: reaches(name, judges_place))


def test_each_function_that_names_data_to_read_is_judged():
    assert_judged(where(names_data), READS, lambda name: reaches(name, judges_read))


def test_each_command_that_names_a_source_or_place_is_judged():
    kinds = [
        each
        for each in vars(operator_commands).values()
        if isinstance(each, type) and is_dataclass(each)
    ]
    common = {each.name for each in fields(operator_commands.Command)}
    found = {
        kind.__name__
        for kind in kinds
        if kind.__module__ == operator_commands.__name__
        and any(
            NAMES_A_SOURCE_OR_PLACE.search(word)
            or word.split("_")[0]
            in ("replace", "move", "restore", "clone", "copy", "recover", "fail")
            for word in {each.name for each in fields(kind)} - common
            | {re.sub(r"\B([A-Z])", r"_\1", kind.__name__).lower()}
        )
    }
    assert_judged(found, COMMANDS)


def test_each_route_that_names_a_source_or_place_is_judged():
    def is_such_a_route(function: Function) -> bool:
        if not function.name.startswith("api.routes.") or function.name.endswith(":"):
            return False
        route = function.nodes[0]
        if not any("router." in ast.unparse(each) for each in route.decorator_list):
            return False
        return any(NAMES_A_SOURCE_OR_PLACE.search(each.arg) for each in route.args.args)

    found = {name.removeprefix("api.routes.") for name in where(is_such_a_route)}
    assert_judged(found, ROUTES)


def test_each_key_that_names_a_source_or_place_is_judged():
    sections = {name: each for name, each in vars(vocabulary).items() if isinstance(each, Keys)}
    found = {
        f"{name}.{key}"
        for name, keys in sections.items()
        for key in keys.allowed
        if NAMES_A_SOURCE_OR_PLACE.search(key)
    }
    assert_judged(found, KEYS)


@pytest.mark.parametrize(
    "way",
    [
        *sorted(where(lambda f: f.uses("DefineService") and f.name.startswith("api."))),
        *("daemon.loading:load_core", "daemon.command:_run"),
    ],
)
def test_each_way_of_a_definition_judges_its_tool_folders(way):
    assert reaches(way, lambda function: function.name == FOLDER[0])


def test_only_the_judges_compare_classes_and_regions():
    """The other callers of `region` report a breach, or propose moves that are judged later."""
    callers = {
        method: {name for name, f in functions().items() if method in map(f.called, f.calls)}
        for method in ("takes", "region")
    }
    assert callers["takes"] == {
        "service.policy.guardrails:reads",
        "service.policy.guardrails:readable",
        "service.admission.guardrails:_weakened",
    }
    reports = ("compliance.", "core.conditions.", "core.moves.rebalance:")
    deciding = {name for name in callers["region"] if not name.startswith(reports)}
    assert deciding == {"core.placement.guardrails:location_breach"}
