"""Makes one service of all apps and pods in a document, in the order of their dependencies."""

import posixpath
from collections.abc import Iterator
from graphlib import CycleError, TopologicalSorter
from itertools import islice
from typing import Any

from holdfast.inputs.json_document import JsonDocument
from holdfast.inputs.limits import DEFINITION, LONGEST_KEY
from holdfast.inputs.problems import Report, Stopped
from holdfast.service.mount_section import MOST_MOUNTS
from holdfast.service.short_form import ONLY_TASK
from holdfast.service.task_env import env_name
from holdfast.service.usual_settings import text_setting, with_usual_settings
from holdfast_cli.start.marathon.data import check_data
from holdfast_cli.start.marathon.draft import Pod, free_name
from holdfast_cli.start.marathon.fields import Fields, by_key
from holdfast_cli.start.marathon.hostname import name_instances
from holdfast_cli.start.marathon.left_out import list_unread
from holdfast_cli.start.marathon.origins import Origins
from holdfast_cli.start.marathon.ports import join_protocols, name_ports
from holdfast_cli.start.marathon.scheduling import pin_to_hosts
from holdfast_cli.start.marathon.specs import read_app, read_pod
from holdfast_cli.start.marathon.variables import add_marathons_variables
from holdfast_executor.contract.mounts import is_within

MOST_APPS = 100
_MEMBERS = ("apps", "pods", "groups")

Needs = list[tuple[Fields, str]]
"""The ids that an app depends on, each with the app or group that says so."""


def translate(
    document: JsonDocument, report: Report, name: str, origins: Origins | None = None
) -> dict[Any, Any]:
    """Return the service for the writer. It is called `name` if its apps have no common group.

    Fills `origins`. Raises Stopped if there are errors, which are in the report.
    """
    origins = {} if origins is None else origins
    value = document.value
    top = Fields(by_key(value) if isinstance(value, dict | list) else {}, (), document, report)
    roots = [top.child(each) for each in top.values] if isinstance(value, list) else [top]
    found = list(islice((each for root in roots for each in _walk(root, "/", [])), MOST_APPS + 1))
    if report.errors:
        raise Stopped
    if not 0 < len(found) <= MOST_APPS:
        report.stop(0, "", f"expected 1 to {MOST_APPS} apps or pods; import one app or one group")
    _check_size([pod for pod, _ in found], report)
    group = posixpath.commonpath([pod.id for pod, _ in found])
    first = found[0][0].source
    origins |= {"": (top, ""), "name": (first, "id"), "scheduler.user": (first, "user")}
    pods: dict[str, Any] = {}
    settings: dict[str, Any] = {}
    for pod in _in_order(found, report):
        own = free_name(pod.id.removeprefix(group) or posixpath.basename(group), pods)
        check_data(pod)
        name_instances(pod, own)
        settings |= pin_to_hosts(pod, f"NODE_HOSTS_{env_name(own)}" if found[1:] else "NODE_HOSTS")
        for task in pod.tasks.values():
            join_protocols(task)
            name_ports(task, own, in_group=len(found) > 1)
        origins |= _origins_of(pod, f"pods.{own}")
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


def _check_size(pods: list[Pod], report: Report) -> None:
    """Stop early if the result would be too large, because each volume is sought in each text."""
    tasks = [task for pod in pods for task in pod.tasks.values()]
    commands = [check.get("cmd", "") for task in tasks for check in task.checks()]
    texts = [*commands, *(text for task in tasks for text in task.texts())]
    offered = sum(len(task.offered) for task in tasks)
    if sum(map(len, texts)) > DEFINITION.characters or len(texts) + offered > DEFINITION.values:
        most = f"{DEFINITION.values} commands and variables with {DEFINITION.characters} characters"
        report.stop(0, "", f"a service has at most {most}; move some into fetched files")
    for pod in (each for each in pods if len(each.in_sandbox) > MOST_MOUNTS):
        pod.source.error("", f"has more than {MOST_MOUNTS} volumes; join some of them")
        raise Stopped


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
    if len(id_) > LONGEST_KEY:
        node.error("id", f"is too long: with its groups it has at most {LONGEST_KEY} characters")
        return
    named = (_absolute(id_ if is_group else base, each) for each in node.texts("dependencies"))
    needs = [*needs, *((node, each) for each in dict.fromkeys(named))]
    if not is_group:
        yield (read_pod if node.has("containers") else read_app)(node, id_), needs
    for member in (each for key in _MEMBERS for each in node.children(key)):
        yield from _walk(member, id_, needs)


def _absolute(base: str, id_: str) -> str:
    return "/" + posixpath.normpath(posixpath.join(base, id_)).strip("/")


def _in_order(found: list[tuple[Pod, Needs]], report: Report) -> list[Pod]:
    pods = {pod.id: pod for pod, _ in found}
    order = TopologicalSorter[str](dict.fromkeys(pods, ()))
    all_needed = {needed for _, needs in found for _, needed in needs}
    members = {each: [id_ for id_ in pods if is_within(id_, each)] for each in all_needed}
    for pod, needs in found:
        if pods[pod.id] is not pod:
            pod.source.error("id", "another app has the same id; remove one of them")
        for needed, owner in {needed: owner for owner, needed in needs}.items():
            inside = [id_ for id_ in members[needed] if id_ != pod.id]
            order.add(pod.id, *inside)
            if not members[needed]:
                owner.note("dependencies", f"left out: {needed} is not imported; start it first")
    try:
        return [pods[id_] for id_ in order.static_order()]
    except CycleError as error:
        report.stop(
            0, "dependencies", f"{' and '.join(error.args[1][1:])} wait for each other; remove one"
        )


def _origins_of(pod: Pod, at: str) -> Origins:
    """Return the origins of the pod's keys, for each form in which `_keys_of` can write them."""
    origins = {at: (pod.source, "")}
    origins |= {f"{at}.{path}": origin for path, origin in pod.origins.items()}
    for name in pod.named("volumes") if len(pod.named("volumes")) == 1 else ():
        for key in ("", ".mount"):
            if origin := pod.origins.get(f"volumes.{name}{key}"):
                origins[f"{at}.volume{key}"] = origin
    for name, task in pod.tasks.items():
        origins[f"{at}.tasks.{name}"] = (task.source, "")
        for path, origin in task.origins.items():
            origins[f"{at}.{path}"] = origins[f"{at}.tasks.{name}.{path}"] = origin
    return origins


def _keys_of(pod: Pod) -> dict[str, Any]:
    if not pod.count:
        pod.source.note("", "is suspended; set `count` to the number of instances that you want")
    tasks = {}
    for name, task in pod.tasks.items():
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
