"""Services and runs for the tests of drills."""

from dataclasses import replace
from functools import cache

import yaml

from holdfast.core.drills.preview import preview_drill
from holdfast.core.operator_commands import RunDrill
from holdfast.core.records.drill_site import DrillSite
from holdfast.core.records.drills import (
    DrillCheck,
    DrillExecutor,
    DrillFinding,
    DrillPhase,
    DrillRun,
    WriteRange,
)
from holdfast.core.roles.status import RoleStatus
from holdfast.drills.playground import FAULTS
from holdfast.service.load import loads
from holdfast.service.model import DrillSpec, Fault
from tests.unit.core.world import World

SITE = DrillSite(dict.fromkeys(FAULTS, ""), has_successor=True, told=frozenset({"db"}))


def definition(pod=None, drills=None, role=True):
    """Return three instances of `db`, of which two must serve. A key with None is left out."""
    server = {"goal": "RUNNING", "cmd": "run", "cpus": 0.5, "memory": 128}
    server["ports"] = {"client": {"port": 0}}
    server["volume"] = {"path": "data", "type": "ROOT", "size": 100}
    db = {"count": 3, "min-serving-copies": 2, "min-ready-secs": 0, "placement": "hostname:UNIQUE"}
    db = {key: value for key, value in (db | (pod or {})).items() if value is not None}
    whole = {
        "name": "db",
        "pods": {"db": {**db, "tasks": {"server": server}}},
        "drills": {"probe": {"write": "write", "read": "read"}, **(drills or {})},
    }
    if role:
        asked = {"url": "http://${POD_IP}/"}
        whole["endpoints"] = {"primary": {"pod": "db", "port": "client", "role": asked}}
    return loads(yaml.safe_dump(whole), source="svc.yml", read_template=str, environment={})


def deployed(**keys):
    return World(definition(**keys), agents=5).settle(20)


def view_of(world, leader="db-1"):
    (view,) = world.scheduler.view(world.now).services.values()
    roles = {"primary": RoleStatus(leader)} if view.service.endpoints else {}
    return replace(view, endpoint_roles=roles, drill_site=SITE)


@cache
def _usual():
    return view_of(deployed())


def healthy(drills=None):
    """Return the snapshot of the usual service, in which db-1 leads."""
    view = _usual()
    return replace(view, service=replace(view.service, drills=definition(drills=drills).drills))


def moved(view, name, **place):
    """Return the snapshot with another `hostname` or `zone` of an instance."""
    pod = view.pods[name]
    pod = replace(pod, reservation=replace(pod.reservation, **place))
    return replace(view, pods={**view.pods, name: pod})


def asked(view, name, *others, **order):
    views = {each.service.name: each for each in (view, *others)}
    return preview_drill(views, view.service.name, RunDrill(name, **order))


def hit(found):
    return [place.instance for place in found.targets]


def kinds(found):
    return [str(each.kind) for each in found.obstacles]


def ran(number, name="kill-task", result="passed", target="", **more):
    """Return a run. Its `result` may also be "lost", "unread", "stuck", "stopped" or "running"."""
    check = {
        "failed": DrillCheck.TOLD,
        "lost": DrillCheck.DATA,
        "unread": DrillCheck.DATA,
        "stuck": DrillCheck.UNDONE,
    }.get(result)
    began = more.get("began", float(number))
    fields = {
        "began": began,
        "targets": (DrillExecutor(target, "host", "agent", "executor", ("task",)),)
        if target
        else (),
        "phase": DrillPhase.FAULT if result == "running" else DrillPhase.ENDED,
        "findings": (DrillFinding(check, False, "it went badly", began),) if check else (),
        "lost": (WriteRange(1_000_001, 1_000_002, 0.0, 1.0),) if result == "lost" else None,
        "stopped": "by an operator" if result == "stopped" else "",
    }
    spec = DrillSpec(name, Fault.KILL_TASK, "db", 60, 600)
    return DrillRun(f"run{number}", spec, "", "kill", config_id="", number=number, **fields | more)
