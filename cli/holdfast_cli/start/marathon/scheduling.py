"""Translates constraints, and the strategies for upgrades and unreachable agents."""

import math
import re
from typing import Any

from holdfast.service.usual_settings import text_setting
from holdfast_cli.start.marathon.draft import Pod
from holdfast_cli.start.marathon.fields import Fields


def add_constraint(pod: Pod, owner: Fields, row: list[str]) -> None:
    match [*row[:1], *map(str.upper, row[1:2]), *filter(None, row[2:])]:
        case [field, "CLUSTER"]:
            why = f"to keep all instances on one {field}, add IS with its value to `placement`"
            owner.note("constraints", f"left out: CLUSTER without a value; {why}")
            return
        case [field, "GROUP_BY"] | [field, "GROUP_BY", "inf"]:
            row = [field, "SPREAD"]
        case other:
            row = other
    pod.keys.setdefault("placement", []).append(row)


def read_upgrade(pod: Pod, strategy: Fields) -> None:
    down = pod.count - math.ceil(pod.count * strategy.number("minimumHealthCapacity", 1))
    if pod.has_data and down > (minority := max(1, (pod.count - 1) // 2)):
        why = f"to keep the data available, only {minority} of the instances may stop at a time"
        strategy.note("minimumHealthCapacity", f"{why}; `max-unavailable` changes that")
        down = minority
    pod.keys["max-unavailable"] = down if down > 1 else None


def read_unreachable(pod: Pod, owner: Fields) -> None:
    key = "unreachableStrategy"
    if isinstance(owner.values.get(key), str):
        owner.choice(key, "disabled")
    elif owner.has(key) and not pod.has_data:
        seconds = owner.child(key).whole("inactiveAfterSeconds")
        pod.keys["replacement-failure-policy"] = {"permanent-failure-timeout-secs": max(seconds, 1)}
    elif owner.has(key):
        owner.child(key).leave_out(
            "left out: an instance with data waits for its agent, or for `holdfast recover`. For"
            " automatic failover, use a replicated volume"
        )


def pin_to_hosts(pod: Pod, setting: str) -> dict[str, Any]:
    """Keep a pod with data on certain agents off all other agents. Return the setting for that."""
    if not pod.host_data:
        return {}
    paths = ", ".join(pod.host_data)
    why = f"Holdfast does not create, back up or move {paths}, and runs one instance per agent"
    pod.source.note("", f"{why}. Stop the app in Marathon before the service starts")
    rules = pod.keys.setdefault("placement", [])
    if ["hostname", "UNIQUE"] not in rules:
        rules.append(["hostname", "UNIQUE"])
    if any(map(_names_one_host, rules)):
        return {}
    tasks = pod.source.items("tasks")
    hosts = sorted({tasks.child(each).text("host") for each in tasks.values} - {""})
    pod.source.skip("tasks")
    rules.append(["hostname", "LIKE", text_setting(setting)])
    keys = {"description": "The agents that have the data, as in host1|host2"}
    if hosts:
        return {setting: {**keys, "default": "|".join(map(re.escape, hosts))}}
    why = f"the service does not start until you name the agents that have {paths}"
    pod.source.note("", f"{why}: give it -o {setting}='HOST1|HOST2'")
    return {setting: {**keys, "required": True}}


def _names_one_host(rule: list[str]) -> bool:
    match rule:
        case ["hostname" | "@hostname", "IS" | "CLUSTER" | "LIKE", host]:
            return bool(re.fullmatch(r"[\w.-]+", host.replace("\\.", ".")))
    return False
