"""Builds the status of all pod instances, and caches it between requests."""

from collections.abc import Callable, Mapping
from itertools import groupby
from typing import Any

import orjson

from holdfast.api.answers import INDENTED
from holdfast.api.routes.pod_bodies import (
    PodState,
    instance_body,
    instance_names,
    launched,
    launched_names,
    move_in_words,
    pod_state,
    status_body,
)
from holdfast.api.server.paging import (
    Page,
)
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.view import View
from holdfast.service.instance_names import type_and_index, type_of
from holdfast.service.model import ServiceSpec

_DEPTH = 8
"""Indentation of an instance in the whole answer."""

_Basis = tuple[object, ...]
"""All inputs for the status of one instance: its record, last launch and volumes, why it waits, the
decision about its failure, and its paused tasks.
"""


class PodStatuses:
    """Builds the answer once for each view, and only for instances that changed.

    Used by one thread. Records are immutable, so the same object has the same status.
    """

    def __init__(
        self,
        names: Callable[[View], list[str]],
        instance: Callable[[View, str], Mapping[str, Any]],
        head: Callable[[View], dict[str, Any]],
    ) -> None:
        """`instance` returns the JSON of each of the `names`; the answer starts with `head`."""
        self._names = names
        self._instance = instance
        self._head = head
        self._view: View | None = None
        self._content = b""
        self._service: ServiceSpec | None = None
        self._instances: dict[str, tuple[_Basis, orjson.Fragment]] = {}

    def content(self, view: View) -> bytes:
        """Return the JSON of the answer, in the same format as all answers."""
        if view is not self._view:
            self._content = self._assembled(view)
            self._view = view
        return self._content

    def _assembled(self, view: View) -> bytes:
        before = self._instances if view.service is self._service else {}
        pods, verdicts, paused = view.pods, view.recovery_decisions, view.paused
        reasons = {name: known.reason for name, known in view.explanations.items()}
        reasons |= {name: f"{reasons.get(name)}, unready" for name in view.maintenance.unready}
        reasons |= {
            name: f"{reasons.get(name)}, overdue" for name in view.maintenance.overdue_reports
        }
        reasons |= {
            name: f"{reasons.get(name)}, {move_in_words(view, name)}" for name in view.moves
        }
        instances: dict[str, tuple[_Basis, orjson.Fragment]] = {}
        for name in self._names(view):
            pod, last = pods.get(name), launched(view, name)
            volumes = volumes_of(view, pod)
            basis = (pod, last, volumes, reasons.get(name), verdicts.get(name), paused.get(name))
            known = before.get(name)
            # Most inputs are the same objects, which need no comparison of values.
            if known is None or known[0] != basis:
                known = basis, self._fragment(view, name)
            instances[name] = known
        self._instances, self._service = instances, view.service
        groups: dict[str, list[orjson.Fragment]] = {}
        for type_, names in groupby(instances, type_of):
            groups.setdefault(type_, []).extend(instances[name][1] for name in names)
        pods_of_it = [{"name": type_, "instances": group} for type_, group in groups.items()]
        return orjson.dumps({**self._head(view), "pods": pods_of_it}, option=INDENTED)

    def _fragment(self, view: View, name: str) -> orjson.Fragment:
        content = orjson.dumps(self._instance(view, name), option=orjson.OPT_INDENT_2)
        return orjson.Fragment(content.replace(b"\n", b"\n" + b" " * _DEPTH))


def launched_statuses() -> PodStatuses:
    """Return the launched instances and the states of their tasks, as in dcos-commons."""
    return PodStatuses(_by_index, status_body, lambda view: {"service": view.service.name})


def full_statuses() -> PodStatuses:
    """Return the full status of every instance."""
    return PodStatuses(instance_names, instance_body, _head)


def page_of_statuses(view: View, page: Page) -> tuple[dict[str, Any], int]:
    """Return the full status of some instances, and how many pass the filters."""

    def place(name: str) -> tuple[str | None, ...]:
        held = view.pods[name].reservation if name in view.pods else None
        return (held.hostname, held.zone) if held else ()

    def is_well(name: str) -> bool:
        return states[name] is PodState.RUNNING and not view.maintenance.may_not_serve(name)

    states = {name: pod_state(view, name) for name in instance_names(view)}
    found = [name for name, state in states.items() if page.admits([name], state, *place(name))]
    groups: dict[str, list[Mapping[str, Any]]] = {}
    for name in page.first_by(is_well, found):
        groups.setdefault(type_of(name), []).append(instance_body(view, name))
    pods = [{"name": type_, "instances": group} for type_, group in groups.items()]
    return {**_head(view), "pods": pods}, len(found)


def _by_index(view: View) -> list[str]:
    return sorted(launched_names(view), key=type_and_index)


def _head(view: View) -> dict[str, Any]:
    disaster = {} if view.disaster is None else {"disaster": view.disaster}
    ending = {} if view.uninstalling is None else {"uninstalling": True}
    return {"service": view.service.name, "at": view.taken_at, **disaster, **ending}
