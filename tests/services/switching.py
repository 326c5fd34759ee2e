"""Shared by the tests of ready-made services with a leader: updates and switchovers under load."""

import json
import re
from collections.abc import Callable, Mapping
from pathlib import Path

from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.services import harness
from tests.services.harness import Writes


def switchovers(service: Scheduler) -> list[dict]:
    return service.get("leaders/switchovers")["switchovers"]


def shown_leader(service: Scheduler) -> str | None:
    """Return the leader that the scheduler names."""
    (name,) = service.get("status")["leaders"].values()
    return name


def await_agreement(service: Scheduler, leader: Callable[[], str]) -> str:
    """Return the leader once the service is well, and the scheduler names the same one."""
    harness.wait_for(
        service, "the leader is known", lambda: service.is_well() and shown_leader(service)
    )
    wait_until("the scheduler names the leader", lambda: shown_leader(service) == leader())
    return leader()


def update(
    service: Scheduler, svc_yml: Path, variables: Mapping[str, str], leader: Callable[[], str]
) -> None:
    """Restart all instances by an update. The leader must come last, and hand over once."""
    first, before = await_agreement(service, leader), switchovers(service)
    tasks = harness.running_tasks(service)
    shown = holdfast(service.url, "update", "start", str(svc_yml), variables=variables)
    *_, row = (line for line in shown.splitlines() if "  restart  " in line)
    assert row.startswith(first), shown
    assert re.search("last, because it (is the leader|leads primary);", row), shown
    assert "so it is updated last" in holdfast(service.url, "explain", first)
    own = harness.running_tasks(service, first)
    harness.wait_for(service, "the leader stops", lambda: not own <= harness.running_tasks(service))
    assert (tasks - own).isdisjoint(harness.running_tasks(service)), "the followers come first"
    harness.wait_for(
        service,
        "all instances were restarted",
        lambda: service.is_well() and tasks.isdisjoint(harness.running_tasks(service)),
    )
    (only,) = (each for each in switchovers(service) if each not in before)
    assert (only["state"], only["former"], only["leader"]) == ("done", first, leader()), only


def switch_to(service: Scheduler, name: str, writes: Writes, leader: Callable[[], str]) -> None:
    """Give the lead to that instance, without a restart."""
    tasks, former = harness.running_tasks(service), await_agreement(service, leader)
    harness.wait_for(
        service, f"{name} is ready", lambda: not harness.condition(service, "readiness-lost", name)
    )
    told = json.loads(holdfast(service.url, "switchover", "--to", name, "--json"))["switchover"]
    assert (told["state"], told["former"], told["leader"]) == ("done", former, name)
    assert shown_leader(service) == name
    writes.note(f"switchover to {name}")
    assert await_agreement(service, leader) == name
    assert harness.running_tasks(service) == tasks


def switch_to_each(service: Scheduler, writes: Writes, leader: Callable[[], str]) -> None:
    """Give the lead to each of the followers, the last one first."""
    for name in sorted({*service.instances()} - {await_agreement(service, leader)}, reverse=True):
        switch_to(service, name, writes, leader)
