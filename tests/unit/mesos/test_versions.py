"""The table of versions is complete: all else that Holdfast sends is in Mesos 1.6.

If a test here names a field or call, look it up in `include/mesos/v1` of Mesos 1.6.2. If that
version has it and acts on it, add it to `known_to_1_6.txt`. If not, add it to `mesos/versions.py`.
"""

import inspect
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.launch.secrets import with_references
from holdfast.core.offers.versioned_keys import versioned_keys
from holdfast.doctor.permissions import trial_operations
from holdfast.doctor.task import Probes
from holdfast.mesos import calls, operations, versions
from holdfast.mesos.messages import AgentFeatures, Json
from holdfast.runtimes.folder import NO_RUNTIMES
from holdfast.service import vocabulary
from holdfast.service.load import loads
from holdfast_executor import status
from holdfast_executor.containers.check import command_info
from holdfast_executor.containers.runner import own_cgroup, with_sandbox
from holdfast_executor.containers.surroundings import small_launch
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.operator_api import call_of
from holdfast_executor.pull.attempt import login_secret
from tests.unit.core.made_up_offers import offer
from tests.unit.core.world import World

HERE = Path(__file__).parent
ROOT = HERE.parents[2]
EVERY_KEY = (HERE / "every_key.yml").read_text()
SERVICE = loads(EVERY_KEY, source="every_key.yml", read_template=str, environment={})
KNOWN_TO_1_6 = set(re.sub(r"#.*", "", (HERE / "known_to_1_6.txt").read_text()).split())
IN_TABLE = {name for feature in versions.FEATURES for name in feature.protocol}

ADD_NO_FIELD = {
    *("placement", "max-unavailable", "min-ready-secs", "min-serving-copies", "shutdown-delay"),
    *("allow-decommission", "runtimes", "volume", "resource-sets", "pre-reserved-role", "hooks"),
    *("after-replace", "replacement-failure-policy", "disruption-check", "failover", "mounts"),
    *("lost-majority", "remount", "scratch", "image-pull-secret", "tool-folders", "hostname"),
    *("env", "essential", "resource-set", "configs", "kill-signal", "transport-encryption"),
    *("args", "entrypoint", "user", "derived-env"),
}
"""The keys of pods and tasks that send no field beyond those of `every_key.yml`."""

CALL = re.compile(
    r"""(?:\bcall_of\(|\bcall\(|\boperator_call\(|\b_message\(|\bask_operator\([^"()]*)\s*
        "([A-Z_]+)\"""",
    re.VERBOSE,
)
"""Finds the type of a call of the operator APIs or the executor API in the source."""


def launches() -> list[Json]:
    """Return the operations with which the core launches `every_key.yml`."""
    isolators = "filesystem/linux docker/runtime docker/volume volume/csi namespaces/ipc"
    isolation = frozenset({*isolators.split(), "linux/seccomp", "posix/rlimits", "cgroups/all"})
    features = AgentFeatures("linux", isolation, frozenset({"docker"}), True, (1, 11, 0))
    world = World(SERVICE)
    world.agents["agent-1"].gpus = 1
    world.round()
    world.step(ev.AgentInspected("agent-1", features))
    assert world.settle(after=10.0).running() == {"plain-0-server", "image-0-server"}
    accepts = (each for each in world.calls if isinstance(each, ef.Accept))
    return [dict(operation) for accept in accepts for operation in accept.operations]


def scheduler_calls(launched: list[Json]) -> dict[str, Json]:
    """Return a call from each function of `calls`, with all optional arguments."""
    disk = operations.disk(1, {"type": "MOUNT", "mount": {"root": "/disk"}}, "provider")
    disk = operations.reserved(disk, role="r", principal="p", labels={"a": "b"})
    volume = operations.volume(disk, persistence_id="v", container_path="data", principal="p")
    task = next(each for each in launched if "launch" in each)["launch"]["task_infos"][0]
    with_secrets = {**task, "executor": with_references(task["executor"], SERVICE.pods[0], "/db")}
    others = [
        *trial_operations("r", "p"),
        Probes(NO_RUNTIMES).launch(offer(1), "f"),
        operations.destroy([volume]),
        operations.grow_volume(volume, disk),
        operations.launch([with_secrets]),
    ]
    info = calls.framework_info(
        "db", roles=["r"], user="u", principal="p", hostname="h", webui_url="http://h"
    )
    return {
        "subscribe": calls.subscribe(info, "f", ["r"]),
        "update_framework": calls.update_framework(info, "f", ["r"]),
        "accept": calls.accept(["o"], [*launched, *others], 1.0),
        "decline": calls.decline(["o"], 1.0),
        "accept_inverse_offers": calls.accept_inverse_offers(["o"], 1.0),
        "decline_inverse_offers": calls.decline_inverse_offers(["o"], 1.0),
        "revive": calls.revive(["r"]),
        "suppress": calls.suppress(["r"]),
        "kill": calls.kill("t", "a"),
        "reconcile": calls.reconcile([("t", "a")]),
        "acknowledge": calls.acknowledge("t", "a", "u"),
        "acknowledge_operation": calls.acknowledge_operation("o", "u", "a", "p"),
        "message": calls.message("a", "e", "d"),
        "teardown": calls.teardown(),
    }


def master_calls() -> list[Json]:
    cpus = operations.reserved(operations.scalar("cpus", 1), role="r", principal="p", labels={})
    return [
        operations.relabel("a", [cpus], cpus["reservations"][0]),
        operations.operator_call("UNRESERVE_RESOURCES", "a", [cpus]),
    ]


def agent_calls(launched: list[Json]) -> Iterator[Json]:
    """Yield the calls with which the executor pulls an image, and launches a task in it."""
    command = command_info("", {"A": "b"}, ("serve",))
    image = {"type": "DOCKER", "docker": {"name": "db", "config": login_secret('{"auths":{}}', {})}}
    yield call_of("LAUNCH_CONTAINER", **small_launch(command, {"image": image}))
    for task in (
        task for each in launched for task in each.get("launch", {}).get("task_infos", ())
    ):
        if container := TaskLaunch.decode(task["data"]).container:
            limits = own_cgroup(container, task)
            yield call_of("LAUNCH_CONTAINER", container=with_sandbox(container), **limits)


def executor_calls() -> list[Json]:
    reported = status.Reported("t", "e", True, 0, True, ("key",))
    update = status.task_status(reported, "TASK_RUNNING", "u", 1.0, "m", "REASON_TASK_INVALID")
    return [{"type": "UPDATE", "update": {"status": update}}]


def names_in(message: object, parent: str = "call") -> Iterator[str]:
    """Yield the fields and enum values of a message. Stop at those that the table has."""
    if isinstance(message, list):
        for each in message:
            yield from names_in(each, parent)
    elif isinstance(message, dict):
        if parent == "call" and message["type"] in IN_TABLE:
            yield message["type"]
            return
        for field, value in message.items():
            name = f"{parent}.{field}"
            if name == "call.type":
                yield value
            elif field in ("type", "mode", "visibility") and isinstance(value, str):
                yield f"{name}={value}"
            else:
                yield name
            if name not in IN_TABLE:
                yield from names_in(value, field)


@pytest.fixture(scope="module")
def sent() -> set[str]:
    launched = launches()
    of_scheduler = scheduler_calls(launched).values()
    messages = [*of_scheduler, *master_calls(), *agent_calls(launched), *executor_calls()]
    packages = ("scheduler/holdfast", "executor/holdfast_executor", "cli/holdfast_cli")
    sources = (file.read_text() for each in packages for file in (ROOT / each).rglob("*.py"))
    return {*names_in(messages), *(name for text in sources for name in CALL.findall(text))}


def test_all_that_is_sent_is_in_mesos_1_6_or_in_the_table(sent):
    assert sent - KNOWN_TO_1_6 - IN_TABLE == set()


def test_neither_list_has_what_is_not_sent(sent):
    only_read = set(versions.QUOTA_LIMITS.protocol)
    assert (KNOWN_TO_1_6 | IN_TABLE) - sent == only_read
    assert not KNOWN_TO_1_6 & IN_TABLE


def test_the_samples_have_every_call_of_the_scheduler():
    functions = inspect.getmembers(calls, inspect.isfunction)
    public = {name for name, _ in functions if not name.startswith("_")}
    assert public - {"framework_info"} == set(scheduler_calls(launches()))


def test_the_sample_definition_has_every_key_that_adds_a_field():
    pods = yaml.safe_load(EVERY_KEY)["pods"].values()
    used = {key for pod in pods for part in (pod, *pod["tasks"].values()) for key in part}
    assert {*vocabulary.POD.allowed, *vocabulary.TASK.allowed} - used == ADD_NO_FIELD


def test_placement_knows_each_feature_that_a_key_uses():
    found = {key.feature.used_by for key in versioned_keys(*SERVICE.pods)}
    refused = {each.used_by for each in versions.FEATURES if not each.fallback}
    assert refused - found == {versions.RELABELLING.used_by}


def test_the_table_lists_every_feature_of_the_module():
    defined = [each for each in vars(versions).values() if isinstance(each, versions.Feature)]
    assert defined == list(versions.FEATURES)


def test_the_manual_names_the_supported_versions():
    assert f"Mesos {versions.SUPPORTED}." in (ROOT / "docs/reference/support-matrix.md").read_text()
