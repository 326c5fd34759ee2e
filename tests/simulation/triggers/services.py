"""A database with one plan for each trigger, and its updates."""

import yaml

from holdfast.service.load import loads
from tests.simulation.backups.secret_store import PATH

PERIOD, TIMEOUT = 300.0, "60s"
PLANS = ("repair", "cleanup", "users")
"""Each has a task of its name."""


def definition(count=3, users=0, version=0, **of_plans):
    """`users` and `version` are the editions of the file of users, and of the server."""
    job = {"goal": "FINISH", "essential": False, "cmd": "finish"}
    size = {"cpus": 0.1, "memory": 32}
    tasks = {
        "server": {"goal": "RUNNING", "cmd": "run", "env": {"EDITION": str(version)}, **size},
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
        for name, keys in (triggers | of_plans).items()
    }
    db = {
        "count": count,
        "placement": "hostname:UNIQUE",
        "allow-decommission": True,
        "volume": {"path": "data", "type": "ROOT", "size": 100},
        "resource-sets": {"tools": size},
        "tasks": tasks,
    }
    whole = {
        "name": "sim",
        "scheduler": {"principal": "sim-principal", "user": "nobody", "zookeeper": "zk:2181"},
        "pods": {"db": db},
        "plans": {"deploy": running("server"), "decommission": running("leave"), **plans},
    }
    text = yaml.safe_dump(whole, sort_keys=False)
    return loads(text, source="svc.yml", read_template=lambda _: f"{users}", environment={})


def editions(spec):
    """Return the arguments of `definition` that make it."""
    pod = spec.pod("db")
    users, version = pod.task("users").configs[0].content, pod.task("server").env["EDITION"]
    return {"count": pod.count, "users": int(users), "version": int(version)}


def updated(spec, number, pick):
    """Return the service with more or fewer instances, another file, or another server."""
    known = editions(spec)
    changes = (
        {"count": min(known["count"] + 1, 5)},
        {"count": max(known["count"] - 1, 2)},
        {"users": number},
        {"version": number},
        {"users": number, "version": number},
    )
    return definition(**known | changes[pick % len(changes)])
