"""Decides which reservation, with which volumes, a pod instance continues with.

The evidence is, in this order: its running executor; the operator's `--rebuild-use`; that there is
only one, or that Mesos remembers a launch on each and this one came last.
"""

import math
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from holdfast.core.records.task_records import NEVER_STARTED_STATES
from holdfast.rebuild.choices import NOT_CONVERTED, RIGHT_FILE, CannotRebuild, Choices, Undecided
from holdfast.rebuild.cluster import Cluster, SeenExecutor, SeenTask
from holdfast.rebuild.holdings import Holding
from holdfast.rebuild.instances import Instance
from holdfast.service.model import PodSpec


@dataclass(frozen=True, slots=True)
class Evidence:
    """All that tells where the data of one instance is. `holdings` are its `holdings_of`."""

    instance: Instance
    spec: PodSpec
    holdings: Sequence[Holding]
    cluster: Cluster
    choices: Choices

    def present(self) -> Holding | None:
        """Return the reservation; None if Mesos shows none but those that it has left behind.

        Raises Undecided if an option can decide it, else CannotRebuild.
        """
        named = [each for each in self.holdings if not each.names.isdisjoint(self.choices.used)]
        if executor := self._executor():
            chosen = self._held_by(executor)
            if any(chosen.names.isdisjoint(each.names) for each in named):
                raise CannotRebuild(
                    f"{self._name} runs on {chosen.agent.hostname}, with other data than"
                    f" --rebuild-use names. Leave that option out, or {self._to_end(executor)}"
                )
        elif named:
            chosen = self._named(named)
        elif whole := [each for each in self.holdings if each.is_whole]:
            chosen = self._with_loose(max(whole, key=self._launched_on), ())
        else:
            return None
        if not named:
            self._refuse_outdated(chosen, executor)
            self._refuse_lacking(chosen)
        return chosen

    @property
    def _name(self) -> str:
        return self.instance.name

    # -- what runs ----------------------------------------------------------------------------

    def _executor(self) -> SeenExecutor | None:
        executors, tasks = self.instance.executors, self.instance.tasks
        if len(executors) > 1:
            listed = ", ".join(f"{e.id} on {self.cluster.hostname(e.agent_id)}" for e in executors)
            raise CannotRebuild(
                f"{self._name} runs {len(executors)} times, in the executors {listed}. One of them"
                " was replaced while its agent was away. End the processes of that one on its host,"
                " then try again"
            )
        running = {task.executor_id for task in tasks if task.is_active}
        ids = {executor.id for executor in executors}
        if not running <= ids or not ids <= {task.executor_id for task in tasks}:
            raise CannotRebuild(
                f"Mesos shows tasks of {self._name} without their executor, or an executor without"
                " tasks. Try again in a minute. If it stays so, allow the principal to see both"
                " (ACLs view_tasks and view_executors)"
            )
        return executors[0] if executors else None

    def _held_by(self, executor: SeenExecutor) -> Holding:
        here = [each for each in self.holdings if each.agent.id == executor.agent_id]
        own = [each for each in here if each.is_whole and each.id in executor.reservations]
        if len(own) != 1:
            raise CannotRebuild(
                f"{self._name} runs, but Mesos does not show what is reserved for it. Allow the"
                " principal to see it (ACL view_roles), and leave out --ignore-framework for"
                " former ids of this service"
            )
        return own[0].with_volumes(
            each for each in here if each.loose and each.volumes.keys() <= executor.volumes
        )

    def _to_end(self, executor: SeenExecutor) -> str:
        host = self.cluster.hostname(executor.agent_id)
        return f"end the processes of the executor {executor.id} on {host} and try again"

    # -- what is stopped ----------------------------------------------------------------------

    def _named(self, named: Sequence[Holding]) -> Holding:
        """Return the reservation that the operator means by these."""
        labelled = [each for each in named if not each.loose]
        paths = [path for each in named for path in each.paths]
        apart = any(not each.is_beside(named[0]) for each in named)
        if len(labelled) > 1 or apart or len(set(paths)) < len(paths):
            raise CannotRebuild(
                f"--rebuild-use names volumes of {self._name} that were never used together. Name"
                " one volume for each path, all on one agent"
            )
        if labelled:
            return self._with_loose(labelled[0], [each for each in named if each.loose])
        # Cpus, memory and ports have no data. They are reserved anew unless it is clear which.
        bare = [e for e in self.holdings if e.is_beside(named[0]) and not e.volumes]
        if len(bare) == 1:
            return self._with_loose(bare[0], named)
        return self._with_loose(named[0], named[1:])

    def _with_loose(self, base: Holding, named: Sequence[Holding]) -> Holding:
        """Return the reservation with the `named` loose volumes, and those that must be its own."""
        known = base.with_volumes(named)
        beside = [e for e in self.holdings if e.is_beside(base) and e.names.isdisjoint(known.names)]
        by_path: dict[str, list[Holding]] = defaultdict(list)
        for each in beside:
            if each.loose:
                by_path[min(each.paths)].append(each)
        # They may be those of another reservation on this agent.
        contested = any(each.is_whole and not each.volumes for each in beside) or not (
            known.paths.isdisjoint(by_path)
        )
        asked = {volume.path for volume in self.spec.volumes}
        own = []
        for path, found in sorted(by_path.items()):
            if path in known.paths or (contested and known.paths and path not in asked):
                continue
            if contested or len(found) > 1:
                raise self._undecided(
                    f"Mesos does not tell which volume `{path}` on {base.agent.hostname} it used"
                    " last"
                )
            own += found
        return known.with_volumes(own)

    # -- reasons for doubt --------------------------------------------------------------------

    def _launches(self) -> list[SeenTask]:
        tasks = (*self.instance.tasks, *self.instance.away)
        return [task for task in tasks if task.state not in NEVER_STARTED_STATES]

    def _launched_on(self, holding: Holding) -> float:
        """Return when something was launched on it last; 0 if Mesos does not remember.

        A launch that a stamp may have refused does not speak for its own reservation. It still
        casts doubt on the others.
        """
        own = (task for task in self._launches() if holding.has_run(task))
        return max((task.launched for task in own if not task.may_be_refused), default=0.0)

    def _refuse_outdated(self, chosen: Holding, executor: SeenExecutor | None) -> None:
        """An agent that was away brings back a reservation that the instance has left since."""
        last = self._launched_on(chosen)
        elsewhere = [task for task in self._launches() if not chosen.has_run(task)]
        later = [task for task in elsewhere if (task.launched or math.inf) >= last]
        others = [each for each in self.holdings if each.is_whole and each.id != chosen.id]
        if later:
            hosts = sorted({t.labels.get("offer_hostname", t.agent_id) for t in later})
            why = (
                f"it may have moved from its reservation on {chosen.agent.hostname} to one on"
                f" {', '.join(hosts)}, with newer data. If that agent is away, wait until it is"
                " back"
            )
        elif executor is None and not all(map(self._launched_on, others)):
            hosts = sorted(each.agent.hostname for each in (chosen, *others))
            why = (
                f"it has {len(hosts)} reservations ({', '.join(hosts)}), and Mesos does not tell"
                " which of them it used last"
            )
        else:
            return
        if executor is None:
            raise self._undecided(why)
        raise CannotRebuild(
            f"{self._name} runs, but {why}. To continue with what runs, add {chosen.option}. To"
            f" continue with other data, {self._to_end(executor)}"
        )

    def _refuse_lacking(self, chosen: Holding) -> None:
        """At its next start the instance would get an empty volume, next to its data. If it has
        no local volume at all, that may be in a storage, of which Mesos tells nothing."""
        asked = {volume.path for volume in self.spec.volumes}
        lacking = asked - chosen.paths
        others = {path for each in self.holdings for path in each.paths} - (asked & chosen.paths)
        if lacking and not chosen.paths and not self._runs:
            raise self._undecided(
                f"this svc.yml asks for the local volume {_quoted(lacking)}, but its reservation on"
                f" {chosen.agent.hostname} has none. It may have been converted, and any local"
                f" volume of it is older then. {RIGHT_FILE}. {NOT_CONVERTED}. If it has none, and a"
                f" new EMPTY volume is right, add {chosen.option}"
            )
        if lacking and others:
            why = (
                f"this svc.yml asks for the volume {_quoted(lacking)}, which its reservation on"
                f" {chosen.agent.hostname} lacks, although it has data in {_quoted(others)}."
                f" {RIGHT_FILE}. If it is that one, and a new EMPTY volume is right, add"
                f" {chosen.option}"
            )
            raise CannotRebuild(f"{self._name}: {why}") if self._runs else self._undecided(why)

    @property
    def _runs(self) -> bool:
        return bool(self.instance.executors)

    def _undecided(self, why: str) -> Undecided:
        options = what_to_add(self._name, self.holdings, self.choices)
        return Undecided(f"{self._name}: {why}. {options}")


def what_to_add(name: str, holdings: Sequence[Holding], choices: Choices) -> str:
    """Return the options by which an operator decides what data a stopped instance has."""
    empty = f"with EMPTY volumes, add {choices.to_lose([name])}"
    offered = [each for each in holdings if each.volumes] or holdings
    if not offered:
        return f"To start it {empty}"
    listed = " or ".join(
        f"{each.option} ({_quoted(each.paths) or 'no volume'} on {each.agent.hostname}"
        f"{', created for a restore' if each.made_for else ''})"
        for each in offered
    )
    return (
        f"Look at the data on the agents, and name what it continues with: {listed}. The rest is"
        f" kept. Only to start it {empty}"
    )


def _quoted(paths: Iterable[str]) -> str:
    return ", ".join(f"`{path}`" for path in sorted(paths))
