"""A model written as svc.yml, the opposite of what the program does."""

import json
from collections.abc import Iterable, Mapping
from typing import Any

import yaml

from holdfast.service.disruption_model import DisruptionCheck
from holdfast.service.drills.scenarios import BUILT_IN, KEYS_OF
from holdfast.service.drills.schedule import WEEKDAYS
from holdfast.service.extra_model import RoleCheck
from holdfast.service.failure_model import ReplacementPolicy
from holdfast.service.model import (
    GrowthRule,
    PhaseSpec,
    PlanSpec,
    PodSpec,
    PortSpec,
    ResourceSetSpec,
    SecretSpec,
    ServiceSpec,
    SnapshotMode,
    TaskSpec,
    VolumeSpec,
    backup_task,
    trial_plan,
)

Yaml = dict[str, Any]
KEEP = ("last", "hourly", "daily", "weekly", "monthly", "yearly")


def to_yaml(spec: ServiceSpec) -> str:
    """The text of svc.yml that says `spec`."""
    pods = {pod.type: _pod(pod) for pod in spec.pods}
    # The policy of all pods is what those have that name none themselves.
    policy = next((pod.replacement for pod in spec.pods if pod.replacement), None)
    for pod in spec.pods:
        if pod.replacement == policy:
            del pods[pod.type]["replacement-failure-policy"]
    backups = {
        task.backup.name: {
            "pod": pod.type,
            "to": task.backup.repository,
            "member": task.backup.member or None,
            "before": task.backup.before or None,
            "snapshot": task.backup.snapshot.value,
            "command": task.cmd if task.backup.snapshot is SnapshotMode.COMMAND else None,
            "after": task.backup.after or None,
            "restore": task.backup.restore,
            "new-identity": task.backup.new_identity or None,
            "late-after": f"{task.backup.late_after}s" if task.backup.late_after else None,
            "timeout": f"{task.backup.timeout}s" if task.backup.timeout else None,
            "check-every": f"{task.backup.check_every}s" if task.backup.check_every else None,
            "restore-check": task.backup.restore_check or None,
            "prune": task.backup.prune or None,
            "schedule": task.backup.schedule,
            "cpus": task.cpus,
            "memory": task.memory_mb,
            "verify": {
                "every": f"{task.backup.verify_every}s" if task.backup.verify_every else None,
                "command": task.backup.verify or None,
            },
            "keep": {unit: task.backup.keep.get(unit) for unit in KEEP},
        }
        for pod in spec.pods
        for task in pod.tasks
        if task.backup is not None
    }
    document = {
        "name": spec.name,
        "web-url": spec.web_url,
        "scheduler": {
            "principal": spec.principal,
            "user": spec.user,
            "zookeeper": spec.zookeeper,
        },
        "pods": pods,
        "plans": {
            plan.name: _plan(plan)
            for plan in (*spec.plans, spec.deploy)
            if plan.name not in {f(name) for f in (backup_task, trial_plan) for name in backups}
        },
        "backups": backups,
        "endpoints": {
            each.name: {
                "pod": each.pod,
                "count": each.count,
                "port": each.port,
                "template": each.template,
                "on-change": each.on_change or None,
                "only-if": {"url": each.only_if} if each.only_if else None,
                "role": each.role and _url_or_command(each.role),
                "switchover": each.switchover
                and {
                    "cmd": each.switchover.cmd,
                    "timeout": each.switchover.timeout,
                    "input": each.switchover.input_file or None,
                },
            }
            for each in spec.endpoints
        },
        "clients": {
            each.name: {"pod": each.pod, "task": each.task, "cmd": each.cmd, "leader": each.leader}
            for each in spec.clients
        },
        "validation": [
            {
                "path": each.path,
                "message": each.message,
                "unchanged": each.unchanged,
                "only-grows": each.only_grows,
                "matches": each.matches,
                "one-of": list(each.one_of),
                "at-least": each.at_least,
                "at-most": each.at_most,
            }
            for each in spec.validation
        ],
        "drills": spec.drills and _drills(spec.drills),
        "data-class": spec.data_class or None,
        "replacement-failure-policy": _replacement(policy),
        "disaster": {
            "lost-pods-percent": spec.disaster.pods_percent,
            "lost-agents": spec.disaster.agents,
            "window-secs": spec.disaster.window,
        },
    }
    return yaml.safe_dump(document, sort_keys=False, allow_unicode=True)


def _drills(drills):
    probe, schedule = drills.probe, drills.schedule
    return {
        "probe": {
            "pod": probe.pod,
            "task": probe.task,
            "files": [each.path for each in probe.files],
            "write": probe.write,
            "read": probe.read,
            "clean": probe.clean or None,
            "timeout": f"{probe.timeout}s",
        },
        "notification": "required" if drills.notification else "optional",
        "only-copy": list(drills.only_copy),
        "skip": [name for name in BUILT_IN if drills.scenario(name) is None],
        "schedule": schedule
        and {
            "every": f"{schedule.every}s",
            "hours": "{}-{}".format(*schedule.hours),
            "weekdays": [WEEKDAYS[day] for day in schedule.weekdays],
            "timezone": schedule.timezone,
            "drills": list(schedule.drills),
        },
        "scenarios": {each.name: _scenario(each) for each in drills.scenarios},
    }


def _scenario(drill):
    keys = {
        "pod": drill.pod,
        "target": drill.target,
        "count": drill.count,
        "task": drill.task,
        "for": drill.seconds and f"{drill.seconds}s",
        "volume": drill.volume,
        "percent": drill.percent,
        "cmd": drill.cmd,
        "undo": drill.undo,
        "hits": str(drill.hits),
    }
    return {
        "fault": str(drill.fault),
        "max-gap": f"{drill.max_gap}s",
        "max-recovery": f"{drill.max_recovery}s",
        **{key: keys[key] or None for key in KEYS_OF[drill.fault]},
    }


def _uri(pod: PodSpec, uri: str) -> Yaml | str:
    for each in pod.downloads:
        if each.uri == uri:
            checksums = {"sha256": each.sha256, "sha512": each.sha512}
            return {"uri": uri, **checksums, "mirrors": list(each.mirrors)}
    return uri


def _pod(pod: PodSpec) -> Yaml:
    return {
        "count": pod.count,
        "placement": json.dumps([[c.field, c.operator, c.parameter] for c in pod.placement]),
        "max-unavailable": pod.max_unavailable,
        "min-serving-copies": pod.min_serving_copies,
        "lost-majority": pod.lost_majority,
        "min-ready-secs": pod.min_ready_secs,
        "shutdown-delay": pod.shutdown_delay,
        "allow-decommission": pod.allow_decommission,
        "uris": [_uri(pod, uri) for uri in pod.uris],
        "runtimes": list(pod.runtimes),
        "tool-folders": {
            each.variable: {
                "repository": each.repository,
                "service": each.service or None,
                "check": each.check or None,
                "input": each.input_file or None,
            }
            for each in pod.tool_folders
        },
        "rlimits": {r.name: {"soft": r.soft, "hard": r.hard} for r in pod.rlimits},
        "image": pod.image,
        "networks": {
            network.name: {
                "host-ports": list(network.host_ports),
                "container-ports": list(network.container_ports),
                "labels": _pairs(network.labels, ":", ","),
            }
            for network in pod.networks
        },
        "volumes": _volumes(pod.shared_volumes)
        | {volume.path: _replicated(volume) for volume in pod.replicated_volumes},
        "failover": pod.failover and {"after-secs": pod.failover.after},
        "resource-sets": {each.id: _resources(each) for each in pod.resource_sets},
        "pre-reserved-role": pod.pre_reserved_role,
        "secrets": {secret.name: _secret(secret) for secret in pod.secrets},
        "mounts": {m.target: {"from": m.source, "mode": str(m.mode)} for m in pod.mounts},
        "remount": list(pod.remount),
        **({"hostname": list(pod.hostnames)} if pod.hostnames else {}),
        "scratch": list(pod.scratch),
        "host-volumes": {
            v.name: {
                "host-path": v.host_path,
                "container-path": v.container_path,
                "mode": str(v.mode),
            }
            for v in pod.host_volumes
        },
        "external-volumes": {v.name: _external(v) for v in pod.external_volumes},
        "share-pid-namespace": pod.share_pid_namespace,
        "seccomp-unconfined": pod.seccomp.unconfined,
        "seccomp-profile-name": pod.seccomp.profile,
        "ipc-mode": _name(pod.ipc_mode),
        "shm-size": pod.shm_size_mb,
        "hooks": {
            name: {"cmd": hook.cmd, "timeout": hook.timeout}
            for name, hook in zip(
                ("create", "replace", "move"), pod.hooks.by_name.values(), strict=True
            )
            if hook
        },
        "tasks": {task.name: _task(pod, task) for task in pod.tasks if task.backup is None},
        "after-replace": [
            {"restart": each.restart, "index-below": each.index_below} for each in pod.after_replace
        ],
        "replacement-failure-policy": _replacement(pod.replacement) or "none",
        "disruption-check": pod.disruption_check and _url_or_command(pod.disruption_check),
    }


def _replicated(volume):
    rule, clone = volume.snapshots, volume.clone
    (local,) = _volumes([VolumeSpec(volume.path, volume.size_mb, grow=volume.grow)]).values()
    return local | {
        "type": "REPLICATED",
        "profiles": None,
        "storage": volume.storage,
        "near-replica": str(volume.near_replica),
        "snapshots": rule and {"schedule": rule.schedule, "keep": rule.keep},
        "clone": clone and {"service": clone.service, "snapshot": clone.snapshot or None},
    }


def _external(volume):
    common = {
        "volume-mode": str(volume.mode or ""),
        "fenced": volume.fenced,
        "shared": volume.shared or None,
        "container-path": volume.container_path,
    }
    if volume.csi is None:
        return common | {
            "type": "DOCKER",
            "driver-name": volume.driver_name,
            "driver-options": _pairs(volume.driver_options, "=", ";"),
            "exact-name" if volume.exact else "volume-name": volume.volume_name,
        }
    return common | {
        "type": "CSI",
        "plugin": volume.driver_name,
        "exact-name" if volume.exact else "volume-id": volume.volume_name,
        "context": dict(volume.driver_options),
        "access-mode": str(volume.csi.access),
        "fs-type": volume.csi.fs_type or None,
        "mount-flags": list(volume.csi.mount_flags),
    }


def _url_or_command(check: DisruptionCheck | RoleCheck) -> Yaml:
    return {"command": check.command} if check.command else {"url": check.url}


def _replacement(policy: ReplacementPolicy | None) -> Yaml | None:
    if policy is None:
        return None
    return {
        "permanent-failure-timeout-secs": policy.timeout,
        "min-replace-delay-secs": policy.delay,
        "max-replacements-per-hour": policy.per_hour,
    }


def _task(pod: PodSpec, task: TaskSpec) -> Yaml:
    health, ready = task.health_check, task.readiness_check
    own = {"resource-set": task.resource_set} if task.resource_set else {}
    return {
        **(own or _resources(pod.resources(task))),
        "goal": str(task.goal),
        "cmd": task.cmd or None,
        "env": dict(task.env),
        "derived-env": dict(task.derived_env),
        "essential": task.essential,
        "labels": dict(task.labels),
        "configs": {
            c.name: {"template": c.template, "dest": c.dest, "render": c.render}
            for c in task.configs
        },
        "health-check": health
        and {
            **_check(health),
            "interval": health.interval,
            "grace-period": health.grace_period,
            "max-consecutive-failures": health.max_consecutive_failures,
            "delay": health.delay,
            "timeout": health.timeout,
        },
        "readiness-check": ready
        and {
            **_check(ready),
            "interval": ready.interval,
            "delay": ready.delay,
            "timeout": ready.timeout,
        },
        "kill-grace-period": task.kill_grace_period,
        "kill-signal": task.kill_signal and str(task.kill_signal),
        "entrypoint": None if task.entrypoint is None else list(task.entrypoint),
        "args": None if task.args is None else list(task.args),
        "user": task.user or None,
        "discovery": task.discovery
        and {"prefix": task.discovery.prefix, "visibility": str(task.discovery.visibility)},
        "transport-encryption": [
            {"name": each.name, "type": str(each.type)} for each in task.transport_encryption
        ],
        "ipc-mode": _name(task.ipc_mode),
        "shm-size": task.shm_size_mb,
        "secrets": {secret.name: _secret(secret) for secret in task.secrets},
    }


def _resources(resources: ResourceSetSpec) -> Yaml:
    return {
        "cpus": resources.cpus or None,
        "gpus": resources.gpus,
        "memory": resources.memory_mb or None,
        "resource-limits": {
            "cpus": resources.limits.cpus,
            "memory": resources.limits.memory_mb,
        },
        "ports": {port.name: _port(port) for port in resources.ports},
        "volumes": _volumes(resources.volumes),
    }


def _check(check):
    own = check.port_check
    if own is None:
        return {"cmd": check.cmd}
    if own.scheme == "tcp":
        return {"tcp": own.port}
    status = [f"{first}-{last}" for first, last in own.statuses]
    return {"http": {"port": own.port, "path": own.path, "scheme": own.scheme, "status": status}}


def _port(port: PortSpec) -> Yaml:
    return {
        "port": port.port,
        "env-key": port.env_key,
        "container-port": port.container_port or None,
        "protocol": ",".join(port.protocols),
        "advertise": port.advertise,
        "vip": port.vip and {"prefix": port.vip.prefix, "port": port.vip.port},
        "ranges": [{"begin": each.begin, "end": each.end} for each in port.ranges],
    }


def _volumes(volumes: Iterable[VolumeSpec]) -> Yaml:
    return {
        f"volume-{number}": {
            "path": volume.path,
            "type": str(volume.kind),
            "size": volume.size_mb,
            "profiles": list(volume.profiles),
            "grow": volume.grow and _growth(volume.grow),
            "encryption": volume.encryption is not None
            and ({"secret": volume.encryption.secret} if volume.encryption.secret else True),
        }
        for number, volume in enumerate(volumes)
    }


def _growth(rule: GrowthRule) -> Yaml:
    return {
        "up-to": rule.up_to_mb,
        "above": rule.above,
        "by": rule.by,
        "wait": rule.wait,
        "approve": rule.approve,
    }


def _secret(secret: SecretSpec) -> Yaml:
    return {"secret": secret.secret, "env-key": secret.env_key, "file": secret.file}


def _plan(plan: PlanSpec) -> Yaml:
    return {
        "strategy": str(plan.strategy),
        "parameters": list(plan.parameters),
        "phases": {phase.name: _phase(phase) for phase in plan.phases},
        **(_triggers(plan.triggers) if plan.triggers else {}),
    }


def _triggers(triggers):
    return {
        "schedule": triggers.schedule or None,
        "after-growth": list(triggers.after_growth),
        "after-change": list(triggers.after_change),
        "late-after": f"{triggers.late_after}s" if triggers.late_after else None,
        "timeout": f"{triggers.timeout}s" if triggers.timeout else None,
    }


def _phase(phase: PhaseSpec) -> Yaml:
    return {
        "pod": phase.pod,
        "strategy": str(phase.strategy),
        "order": "reverse" if phase.reverse else "forward",
        "cancellable": phase.cancellable,
        "steps": [
            {("default" if each.instance is None else each.instance): [list(s) for s in each.steps]}
            for each in phase.steps
        ],
    }


def _pairs(pairs: Mapping[str, str], equals: str, separator: str) -> str:
    return separator.join(f"{key}{equals}{value}" for key, value in pairs.items())


def _name(value: object) -> str | None:
    return None if value is None else str(value)
