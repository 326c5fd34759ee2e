"""Lists the differences between two definitions, with the names that svc.yml uses."""

from collections.abc import Iterator
from dataclasses import fields
from typing import Any

from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.plan_section import generated_plan

_NAMES = {
    "user": "scheduler.user",
    "principal": "scheduler.principal",
    "declared_role": "scheduler.role",
    "zookeeper": "scheduler.zookeeper",
    "web_url": "web-url",
    "deploy": "plans.deploy",
    "disaster": "disaster",
    "region": "SERVICE_REGION",
    "group_role": "MESOS_ALLOCATION_ROLE",
}


def differences(old: ServiceSpec, new: ServiceSpec) -> Iterator[str]:
    """Return each difference, as `node.count` or `node.server.env`; nothing if both are equal."""
    generated = all(each.deploy == generated_plan(each.pods) for each in (old, new))
    for field in fields(old):
        same = getattr(old, field.name) == getattr(new, field.name)
        if field.name != "pods" and not same and not (field.name == "deploy" and generated):
            yield _NAMES.get(field.name, field.name)
    before = {pod.type: pod for pod in old.pods}
    after = {pod.type: pod for pod in new.pods}
    for type_ in {**before, **after}:
        if type_ not in after:
            yield f"{type_} removed"
        elif type_ not in before:
            yield f"{type_} added"
        else:
            for name in _pod_differences(before[type_], after[type_]):
                yield f"{type_}.{name}"


def _pod_differences(old: PodSpec, new: PodSpec) -> Iterator[str]:
    for field in fields(old):
        if field.name == "tasks":
            yield from task_differences(old, new)
        elif field.name == "downloads":
            if old.downloads != new.downloads and old.uris == new.uris:
                yield "uris"
        elif field.name == "pin":
            if old.image == new.image and new.pin not in (None, old.pin):
                is_other = old.image_reference != new.image_reference
                yield "image digest" if is_other else "image checks"
        elif field.name != "read_by" and getattr(old, field.name) != getattr(new, field.name):
            yield field_name(field.name)


def task_differences(old: PodSpec, new: PodSpec) -> Iterator[str]:
    """Return the differences between the tasks of a pod, as `server.env`."""
    was = {task.name: task for task in old.tasks}
    now = {task.name: task for task in new.tasks}
    for name in {**was, **now}:
        if name not in now:
            yield f"{name} removed"
        elif name not in was:
            yield f"{name} added"
        else:
            for field in fields(was[name]):
                if field.name != "runs_image" and _differs(field.name, was[name], now[name]):
                    yield f"{name}.{field_name(field.name)}"


def field_name(field: str) -> str:
    """Return the key of svc.yml for a field of the model."""
    if field == "pin":
        return "image digest"
    if field == "hostnames":
        return "hostname"
    plain = field.removesuffix("_mb").replace("_", "-")
    return "volumes" if plain in ("shared-volumes", "replicated-volumes") else plain


def _differs(field: str, old: Any, new: Any) -> bool:
    return bool(getattr(old, field) != getattr(new, field))
