"""Finds the values that each key of svc.yml takes, and whether it is required.

Both come from the reader's own messages about wrong and missing values. Releases up to 0.2.0 have
the same tables in docs/svc-yml-keys.md.
"""

import copy
import re
import runpy
from collections.abc import Mapping
from pathlib import Path
from typing import Any
from unittest.mock import patch

import yaml

from holdfast.inputs.problems import Problem
from holdfast.service.load import read_definition
from holdfast.service.problems import ServiceError

Steps = tuple[str | int, ...]
POD: Steps = ("pods", "node")
TASK: Steps = (*POD, "tasks", "server")
REPLICATED: Steps = ("pods", "copied", "volume")

EXAMPLE: Mapping[str, Any] = yaml.safe_load("""
name: queue
settings: {COUNT: {type: integer}}
scheduler: {user: root}
replacement-failure-policy: {min-replace-delay-secs: 1}
disaster: {lost-agents: 3}
endpoints:
  seeds: {pod: node}
  readers: {pod: node, port: web, only-if: {url: "http://a/"} }
  leader: {pod: node, port: web, role: {url: "http://a/"}, switchover: {cmd: hand}}
clients: {shell: {pod: node, cmd: sh $@}}
backups:
  nightly: {pod: node, to: a, schedule: 17 2 * * *, command: dump, restore: load, keep: {daily: 7},
    verify: {every: 7d}}
drills:
  probe: {pod: node, task: server, write: put, read: get}
  schedule: {every: 1d}
  scenarios:
    own: {fault: command, cmd: stop, undo: start}
    frozen: {fault: freeze-task}
    full: {fault: fill-volume}
validation: [{path: pods.node.count, at-least: 1}]
pods:
  node:
    count: 1
    replacement-failure-policy: {min-replace-delay-secs: 1}
    hooks: {create: {cmd: run}, replace: {cmd: run}}
    after-replace: [{restart: node}]
    uris: [{uri: "http://a/b"}]
    disruption-check: {url: "http://a/"}
    rlimits: {RLIMIT_NOFILE: {soft: 1, hard: 2}}
    networks: {inner: {labels: "a:b"}}
    secrets: {password: {secret: a/b}}
    tool-folders: {BACKUP_TOOL: {repository: a}}
    host-volumes: {etc: {host-path: /etc, container-path: etc}}
    external-volumes: {shared: {type: DOCKER, driver-name: d, container-path: shared}}
    resource-sets: {small: {cpus: 1, memory: 32}}
    tasks:
      server:
        goal: RUNNING
        cmd: run
        cpus: 1
        memory: 32
        volume: {path: data, type: ROOT, size: 1, grow: {up-to: 2}, encryption: {secret: a/key}}
        resource-limits: {cpus: 2}
        ports: {web: {port: 0, vip: {port: 80}, ranges: [{begin: 1, end: 2}]}}
        configs: {app: {template: app.conf, dest: app.conf}}
        health-check:
          {cmd: a, interval: 1, grace-period: 1, max-consecutive-failures: 1, delay: 0, timeout: 1}
        readiness-check: {cmd: run, interval: 1, timeout: 1}
        discovery: {prefix: server}
        transport-encryption: [{name: node, type: TLS}]
      chore: {goal: FINISH, cmd: run, resource-set: small}
  copied:
    count: 1
    image: busybox
    mounts: {/logs: {from: data/logs} }
    failover: {after-secs: 1}
    volume: {path: data, type: REPLICATED, size: 512, storage: fast,
      snapshots: {schedule: 0 * * * *, keep: 1}, clone: {service: other}}
    external-volumes: {shared: {type: CSI, plugin: p, volume-id: v, container-path: shared}}
    tasks: {server: {goal: RUNNING, cpus: 1, health-check: {http: {port: 80} } } }
plans:
  deploy: {phases: {nodes: {pod: node, steps: [default: [[server]]]}, copies: {pod: copied}}}
  chores: {schedule: 0 3 * * *, phases: {all: {pod: node, steps: [default: [[chore]]]}}}
""")

PLACES: Mapping[str, Steps] = {
    "svc.yml": (),
    "settings.*": ("settings", "COUNT"),
    "scheduler": ("scheduler",),
    "replacement-failure-policy": ("replacement-failure-policy",),
    "disaster": ("disaster",),
    "backups.*": ("backups", "nightly"),
    "backups.*.keep": ("backups", "nightly", "keep"),
    "backups.*.verify": ("backups", "nightly", "verify"),
    "endpoints.*": ("endpoints", "seeds"),
    "endpoints.*.only-if": ("endpoints", "readers", "only-if"),
    "endpoints.*.role": ("endpoints", "leader", "role"),
    "endpoints.*.switchover": ("endpoints", "leader", "switchover"),
    "clients.*": ("clients", "shell"),
    "drills": ("drills",),
    "drills.probe": ("drills", "probe"),
    "drills.schedule": ("drills", "schedule"),
    "drills.scenarios.*": ("drills", "scenarios", "own"),
    "validation[]": ("validation", 0),
    "pods.*": POD,
    "pods.*.uris[]": (*POD, "uris", 0),
    "pods.*.hooks": (*POD, "hooks"),
    "pods.*.hooks.*": (*POD, "hooks", "create"),
    "pods.*.after-replace[]": (*POD, "after-replace", 0),
    "pods.*.disruption-check": (*POD, "disruption-check"),
    "pods.*.failover": ("pods", "copied", "failover"),
    "pods.*.mounts.*": ("pods", "copied", "mounts", "/logs"),
    "pods.*.rlimits.*": (*POD, "rlimits", "RLIMIT_NOFILE"),
    "pods.*.networks.*": (*POD, "networks", "inner"),
    "pods.*.secrets.*": (*POD, "secrets", "password"),
    "pods.*.tool-folders.*": (*POD, "tool-folders", "BACKUP_TOOL"),
    "pods.*.host-volumes.*": (*POD, "host-volumes", "etc"),
    "pods.*.external-volumes.*": (*POD, "external-volumes", "shared"),
    "pods.*.resource-sets.*": (*POD, "resource-sets", "small"),
    "pods.*.tasks.*": TASK,
    "volume, volumes.*": (*TASK, "volume"),
    "volume.grow, volumes.*.grow": (*TASK, "volume", "grow"),
    "volume.encryption, volumes.*.encryption": (*TASK, "volume", "encryption"),
    "volume.snapshots": (*REPLICATED, "snapshots"),
    "volume.clone": (*REPLICATED, "clone"),
    "resource-limits": (*TASK, "resource-limits"),
    "ports.*": (*TASK, "ports", "web"),
    "ports.*.vip": (*TASK, "ports", "web", "vip"),
    "ports.*.ranges[]": (*TASK, "ports", "web", "ranges", 0),
    "configs.*": (*TASK, "configs", "app"),
    "health-check": (*TASK, "health-check"),
    "readiness-check": (*TASK, "readiness-check"),
    "health-check.http, readiness-check.http": (
        "pods",
        "copied",
        "tasks",
        "server",
        "health-check",
        "http",
    ),
    "discovery": (*TASK, "discovery"),
    "transport-encryption[]": (*TASK, "transport-encryption", 0),
    "plans.*": ("plans", "deploy"),
    "plans.*.phases.*": ("plans", "deploy", "phases", "nodes"),
}
"""Where each mapping is in the example."""

OF_OTHER_TYPES: Mapping[tuple[str, str], Steps] = {
    **{
        ("volume, volumes.*", key): REPLICATED
        for key in ("storage", "near-replica", "snapshots", "clone")
    },
    **{
        ("pods.*.external-volumes.*", key): ("pods", "copied", "external-volumes", "shared")
        for key in ("plugin", "volume-id", "context", "access-mode", "fs-type", "mount-flags")
    },
    **{
        ("plans.*", key): ("plans", "chores")
        for key in ("schedule", "after-growth", "after-change", "late-after", "timeout")
    },
    **{
        ("pods.*.tasks.*", key): ("pods", "copied", "tasks", "server")
        for key in ("args", "entrypoint", "user")
    },
    ("pods.*", "hostname"): ("pods", "copied"),
    ("drills.scenarios.*", "task"): ("drills", "scenarios", "frozen"),
    **{
        ("drills.scenarios.*", key): ("drills", "scenarios", "full")
        for key in ("volume", "percent")
    },
}
"""Where those keys of a mapping are that need another `type`, `fault` or plan."""

NAMES = {
    "copied or node": "the type of a pod",
    "small": "the name of a resource set of the pod",
    "data": "the path of a volume of the pod",
}
"""Descriptions of names that only this example uses."""


def tables(root: Path) -> str:
    """Return a Markdown table for each mapping of the release that is checked out there."""
    mappings = runpy.run_path(str(root / "docs_site" / "svc_keys.py"))["MAPPINGS"]
    # These documents are plain YAML, and the parser in Python would take most of the time.
    parse = yaml.parse
    with patch.object(yaml, "parse", lambda text, Loader: parse(text, yaml.CSafeLoader)):
        return "".join(_table(title, keys, PLACES[title]) for title, _, keys in mappings)


def _table(title: str, keys: Any, at: Steps) -> str:
    shown = f"`{title}`" if at else "The service"
    rows = [f"\n## {shown}\n\n| key | takes | |\n| --- | --- | --- |\n"]
    for key in keys.allowed:
        required = any(
            re.match(r"is required|has no value", problem.message)
            for problem in _blamed(at, key, _without(at, key))
        )
        takes = _takes(OF_OTHER_TYPES.get((title, key), at), key)
        rows.append(f"| `{key}` | {takes} | {'required' if required else ''} |\n")
    return "".join(rows)


def _takes(at: Steps, key: str) -> str:
    # First a value that only a free text accepts, because its message says most; then an invalid
    # key.
    for wrong in ("wrong value!", [["wrong"]]):
        for problem in _blamed(at, key, _with(at, key, wrong)):
            found = re.search(r"expected (.+?)(?:[,;] found |$)", problem.message, re.DOTALL)
            if found:
                shown = re.sub(r"^a mapping with .*", "a mapping", found[1])
                return NAMES.get(shown, shown).replace("|", "\\|")
    raise AssertionError(f"the reader accepts anything for {key!r} at {at}: add an example for it")


def _blamed(at: Steps, key: str, document: Mapping[str, Any]) -> list[Problem]:
    """Return the reader's message about `key` itself in `document`."""
    path = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in (*at, key))[1:]
    try:
        read_definition(
            yaml.dump(document, Dumper=yaml.CSafeDumper),
            source="svc.yml",
            read_template=lambda name: "text",
            environment={},
        )
    except ServiceError as error:
        return [
            problem
            for problem in error.errors
            if re.match(re.escape(path) + r"(\W|$)", problem.path)
        ]
    return []


def _with(at: Steps, key: str, value: object) -> Mapping[str, Any]:
    document = copy.deepcopy(EXAMPLE)
    _inner(document, at)[key] = value
    return document


def _without(at: Steps, key: str) -> Mapping[str, Any]:
    document = copy.deepcopy(EXAMPLE)
    _inner(document, at).pop(key, None)
    return document


def _inner(document: Any, at: Steps) -> dict[str, Any]:
    for step in at:
        document = document[step]
    inner: dict[str, Any] = document
    return inner
