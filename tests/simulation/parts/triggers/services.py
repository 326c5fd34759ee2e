"""A database with one plan for each trigger, and its updates."""

from dataclasses import replace
from functools import cache

from tests.simulation.secret_store import PATH
from tests.simulation.services import loaded, with_version

PERIOD, TIMEOUT = 300.0, "60s"
PLANS = ("repair", "cleanup", "users")
"""Each has a task of its name."""


def svc_yml():
    job = {"goal": "FINISH", "essential": False, "cmd": "finish"}
    size = {"cpus": 0.1, "memory": 32}
    tasks = {
        "server": {"goal": "RUNNING", "cmd": "run", **size},
        "repair": {**job, "resource-set": "tools"},
        "cleanup": {**job, "resource-set": "tools"},
        "leave": {**job, "resource-set": "tools"},
        "users": {
            **job,
            **size,
            "configs": {"users": {"template": "users.txt", "dest": "users.txt"}},
            "secrets": {"password": {"secret": PATH, "env-key": "PASSWORD"}},
        },
    }
    triggers = {
        "repair": {"schedule": "*/5 * * * *"},
        "cleanup": {"after-growth": ["db"]},
        "users": {"after-change": ["users"]},
    }

    def running(task):
        return {"phases": {"db": {"pod": "db", "steps": [{"default": [[task]]}]}}}

    plans = {
        name: {**running(name), "parameters": ["RUN"], "timeout": TIMEOUT, **keys}
        for name, keys in triggers.items()
    }
    decommission = running("leave")
    decommission["phases"]["db"]["cancellable"] = True
    db = {
        "count": 3,
        "placement": "hostname:UNIQUE",
        "allow-decommission": True,
        "volume": {"path": "data", "type": "ROOT", "size": 100},
        "resource-sets": {"tools": size},
        "tasks": tasks,
    }
    return {
        "name": "sim",
        "scheduler": {"principal": "sim-principal", "user": "nobody", "zookeeper": "zk:2181"},
        "pods": {"db": db},
        "plans": {"deploy": running("server"), "decommission": decommission, **plans},
    }


@cache
def definition():
    return loaded(svc_yml())


def with_rare_repairs(spec):
    def rare(plan):
        return replace(plan, triggers=replace(plan.triggers, schedule="0 0 1 1 *"))

    return replace(spec, plans=tuple(rare(p) if p.name == "repair" else p for p in spec.plans))


def editions(spec):
    """Return its count, the number of its file of users, and all that its server depends on."""
    pod = spec.pod("db")
    rest = replace(pod, count=0, tasks=tuple(each for each in pod.tasks if each.name != "users"))
    return {"count": pod.count, "users": int(pod.task("users").configs[0].content), "version": rest}


def updated(spec, number, pick):
    """Return the service with more or fewer instances, another file, or another server."""

    def with_users(task):
        return replace(task, configs=tuple(replace(c, content=str(number)) for c in task.configs))

    (pod,), change = spec.pods, pick % 5
    if change < 2:
        pod = replace(pod, count=max(pod.count - 1, 2) if change else min(pod.count + 1, 5))
    if change in (2, 4):
        pod = replace(pod, tasks=tuple(map(with_users, pod.tasks)))
    spec = replace(spec, pods=(pod,))
    return with_version(spec, number) if change > 2 else spec
