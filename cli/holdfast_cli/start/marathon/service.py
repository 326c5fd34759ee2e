"""Makes one service of all apps and pods in a document, in the order of their dependencies."""

import posixpath
from collections.abc import Iterator
from graphlib import CycleError, TopologicalSorter
from itertools import islice
from typing import Any

from holdfast.inputs.json_document import JsonDocument
from holdfast.inputs.problems import Report, Stopped
from holdfast.service.short_form import ONLY_TASK
from holdfast.service.task_env import env_name
from holdfast.service.usual_settings import text_setting, with_usual_settings
from holdfast_cli.start.marathon.data import check_data
from holdfast_cli.start.marathon.draft import Pod, free_name
from holdfast_cli.start.marathon.fields import Fields, by_key
from holdfast_cli.start.marathon.hostname import name_instances
from holdfast_cli.start.marathon.left_out import list_unread
from holdfast_cli.start.marathon.ports import join_protocols
from holdfast_cli.start.marathon.scheduling import pin_to_hosts
from holdfast_cli.start.marathon.specs import read_app, read_pod
from holdfast_cli.start.marathon.variables import add_marathons_variables
from holdfast_executor.contract.mounts import is_within

MOST_APPS = 100
_MEMBERS = ("apps", "pods", "groups")

Needs = list[tuple[Fields, str]]
"""The ids that an app depends on, each with the app or group that says so."""


def translate(document: JsonDocument, report: Report, name: str) -> dict[Any, Any]:
    """Return the service for the writer. It is called `name` if its apps have no common group.

    Raises Stopped if there are errors, which are in the report.
    """
    value = document.value
    top = Fields(by_key(value) if isinstance(value, dict | list) else {}, (), document, report)
    roots = [top.child(each) for each in top.values] if isinstance(value, list) else [top]
    found = list(islice((each for root in roots for each in _walk(root, "/", [])), MOST_APPS + 1))
    if not 0 < len(found) <= MOST_APPS:
        report.stop(0, "", f"expected 1 to {MOST_APPS} apps or pods; import one app or one group")
    if report.errors:
        raise Stopped
    group = posixpath.commonpath([pod.id for pod, _ in found])
    pods: dict[str, Any] = {}
    settings: dict[str, Any] = {}
    for pod in _in_order(found, report):
        own = free_name(pod.id.removeprefix(group) or posixpath.basename(group), pods)
        check_data(pod)
        name_instances(pod, own)
        settings |= pin_to_hosts(pod, f"NODE_HOSTS_{env_name(own)}" if found[1:] else "NODE_HOSTS")
        for task in pod.tasks.values():
            # A check would take a name such as 80 for the number of the port.
            if found[1:] or any(map(str.isdigit, task.ports)):
                task.prefix_ports(own)
        pods[own] = _keys_of(pod)
    users = {pod.user or "root" for pod, _ in found}
    if len(users) > 1:
        top.error(
            "", "an app without an image needs a service of its own for its `user`; import it alone"
        )
    list_unread(top)
    if report.errors:
        raise Stopped
    scheduler: dict[str, Any] = {} if "root" in users else {"user": users.pop()}
    if len(pods) == 1 and any(pod.get("volume") or pod.get("volumes") for pod in pods.values()):
        settings["ROLE"] = {"description": "The role of the app, to adopt its volumes"}
        scheduler["role"] = text_setting("ROLE")
    name = group.strip("/") or name
    plans = _plans(pods, in_turn=any(needs for _, needs in found))
    return with_usual_settings(
        {"settings": settings, "name": name, "scheduler": scheduler, "pods": pods, "plans": plans}
    )


def _plans(pods: dict[str, Any], in_turn: bool) -> dict[str, Any]:
    """Start instances together, as Marathon does: no member of a quorum is ready by itself."""
    phases = {name: {"pod": name, "strategy": "parallel"} for name in pods}
    deploy = {"strategy": "serial" if in_turn else "parallel", "phases": phases}
    return {"deploy": deploy} if sum(pod["count"] for pod in pods.values()) > 1 else {}


def _walk(node: Fields, base: str, needs: Needs) -> Iterator[tuple[Pod, Needs]]:
    for wrapper in filter(node.has, ("app", "spec")):  # answers of the API, with their status
        node.skip(*node.values.keys() - {wrapper})
        yield from _walk(node.child(wrapper), base, needs)
        return
    is_group = any(map(node.has, _MEMBERS)) or node.path[-2:-1] == ("groups",)
    if not is_group and not node.has("id"):
        node.error("", "is no app, group or pod of Marathon: it has no `id`")
        return
    id_ = _absolute(base, node.text("id"))
    named = node.texts("dependencies")
    needs = [*needs, *((node, _absolute(id_ if is_group else base, each)) for each in named)]
    if not is_group:
        yield (read_pod if node.has("containers") else read_app)(node, id_), needs
    for member in (each for key in _MEMBERS for each in node.children(key)):
        yield from _walk(member, id_, needs)


def _absolute(base: str, id_: str) -> str:
    return "/" + posixpath.normpath(posixpath.join(base, id_)).strip("/")


def _in_order(found: list[tuple[Pod, Needs]], report: Report) -> list[Pod]:
    pods = {pod.id: pod for pod, _ in found}
    order = TopologicalSorter[str](dict.fromkeys(pods, ()))
    for pod, needs in found:
        if pods[pod.id] is not pod:
            pod.source.error("id", "another app has the same id; remove one of them")
        for owner, needed in needs:
            inside = [id_ for id_ in pods if is_within(id_, needed) and id_ != pod.id]
            order.add(pod.id, *inside)
            if not inside:
                owner.note("dependencies", f"left out: {needed} is not imported; start it first")
    try:
        return [pods[id_] for id_ in order.static_order()]
    except CycleError as error:
        report.stop(
            0, "dependencies", f"{' and '.join(error.args[1][1:])} wait for each other; remove one"
        )


def _keys_of(pod: Pod) -> dict[str, Any]:
    if not pod.count:
        pod.source.note("", "is suspended; set `count` to the number of instances that you want")
    tasks = {}
    for name, task in pod.tasks.items():
        join_protocols(task)
        add_marathons_variables(pod, task)
        tasks[name] = task.keys | {
            "ports": task.ports,
            "env": task.env,
            "derived-env": task.offered,
        }
    volumes = pod.keys.pop("volumes", {})
    return {
        "count": pod.count,
        "image": pod.image or None,
        **({"volume": volumes.popitem()[1]} if len(volumes) == 1 else {"volumes": volumes}),
        **pod.keys,
        **(tasks[ONLY_TASK] if pod.image and list(tasks) == [ONLY_TASK] else {"tasks": tasks}),
    }
