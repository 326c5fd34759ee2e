"""The reports of made-up executors: all is well, unless a test says otherwise."""

from collections.abc import Iterable, Mapping
from typing import Any

from holdfast.core import events as ev
from holdfast.core.launch.executor_release import release_of
from holdfast_executor.contract.features import EVIDENCE, VOLUME_USE
from holdfast_executor.contract.report import EVERY_SECONDS, HEALTH, READINESS, CheckState, Report
from holdfast_executor.contract.volume_use import VolumeState, VolumeUse

EMPTY = VolumeUse(0.0, 9000.0, 5000.0)

Json = Mapping[str, Any]


class Reports:
    """`use` and `states` are by volume id. `failing` has the output of failing checks by the name
    of the task and their kind, `warnings` their warnings by the id of the task. The executors of
    the `silent` pod instances report nothing.
    In the place of the `emptied` volumes there is an empty folder."""

    def __init__(self) -> None:
        self.use: dict[str, VolumeUse] = {}
        self.states: dict[str, VolumeState] = {}
        self.failing: dict[tuple[str, str], str] = {}
        self.warnings: dict[str, str] = {}
        self.emptied: set[str] = set()
        self.silent: set[str] = set()
        self._next = 0.0
        self._soon: list[Json] = []

    def of(self, tasks: Iterable[Json]) -> Report:
        """Return what the executors of these TaskInfos report, each as its release does."""
        use, volumes, checks = {}, {}, {}
        for info in tasks:
            features = release_of(info["executor"]).features
            if VOLUME_USE not in features or info["name"].rpartition("-")[0] in self.silent:
                continue
            disks = (resource.get("disk", {}) for resource in info["executor"]["resources"])
            ids = [disk["persistence"]["id"] for disk in disks if "persistence" in disk]
            use |= {id_: self.use.get(id_, EMPTY) for id_ in ids}
            if EVIDENCE in features:
                volumes |= {id_: self._state(id_) for id_ in ids}
                kinds = {READINESS: "check", HEALTH: "health_check"}
                checks[info["task_id"]["value"]] = {
                    kind: self._check(info, kind) for kind in kinds if kinds[kind] in info
                }
        return Report(use, volumes, {id_: states for id_, states in checks.items() if states})

    def _state(self, id_: str) -> VolumeState:
        use = self.use.get(id_, EMPTY)
        usual = VolumeState(inodes=1000, inodes_free=900, has_files=int(id_ not in self.emptied))
        return self.states.get(id_, usual)._replace(disk=use.disk, free=use.free)

    def _check(self, info: Json, kind: str) -> CheckState:
        output = self.failing.get((info["name"], kind))
        state = CheckState(warnings=self.warnings.get(info["task_id"]["value"], ""))
        return state if output is None else state._replace(failing_for=20.0, output=output)

    def keep(self, events: Iterable[ev.Event]) -> None:
        """The use that a test has told stays so."""
        for event in events:
            if isinstance(event, ev.VolumesMeasured):
                self.use |= event.volumes

    def soon(self, task: Json) -> None:
        self._soon.append(task)

    def all_soon(self, now: float) -> None:
        """All report with the next step that takes time."""
        self._next = now + 0.001

    def due(self, tasks: Iterable[Json], now: float) -> list[ev.Event]:
        """Return the reports of new executors, and once a minute those of all `tasks`."""
        due, self._soon = self._soon, []
        if now >= self._next:
            due, self._next = list(tasks), now + EVERY_SECONDS
        report = self.of(due)
        volumes = [ev.VolumesMeasured(report.use, report.volumes)] if report.use else []
        return [*volumes, *([ev.ChecksReported(report.checks)] if report.checks else [])]
