"""The operator on call, who ends the faults of a run by typing only what is printed.

The operator reads the conditions, types the first command that changes something, answers its
questions, and repeats that. A command that has not helped twice is passed over for a while. The
answers are true: the operator can look at a machine, and see whether it is lost for good.

BEST: the way that the operator takes gives no data up while a better way exists in the world.
"""

import re
import shlex
from collections.abc import Iterator
from typing import TYPE_CHECKING

from holdfast.core import operator_commands as od
from holdfast.core.conditions.codes import INFO, ConditionCode
from holdfast.core.conditions.condition import Condition
from holdfast.core.conditions.remedies.advice import RECOVER_COMMAND
from holdfast.core.conditions.remedies.faults import LastingFault, lasting_fault
from holdfast.core.conditions.remedies.remedy import Remedy, RemedyKind
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.plans.derive import DECOMMISSION, RECOVERY
from holdfast.core.records.external_writers import unreachable_writers
from holdfast.core.recovery.proposal import propose_commands
from holdfast_executor.contract.stamp import MOVED_AWAY
from tests.simulation.advice_judge import better_way

if TYPE_CHECKING:
    from tests.simulation.world import World

PRINTED = re.compile(r"`(holdfast [^`]+)`")
TRIES, AGAIN_SECONDS = 2, 400.0
PATIENCE_SECONDS = 240.0
"""The operator needs so long to find out that a machine is lost for good."""

_OF_THE_SERVER = (
    LastingFault.UPDATE_FAILS,
    LastingFault.CRASHES,
    LastingFault.CANNOT_START,
    LastingFault.CANNOT_LEAVE,
)

_SIMPLE = {
    ("pod", "resume"): od.CommandVerb.POD_RESUME,
    ("pod", "failover"): od.CommandVerb.POD_FAILOVER,
    ("plan", "resume"): od.CommandVerb.PLAN_CONTINUE,
    ("plan", "continue"): od.CommandVerb.PLAN_CONTINUE,
    ("plan", "restart"): od.CommandVerb.PLAN_RESTART,
    ("plan", "force"): od.CommandVerb.PLAN_FORCE_COMPLETE,
    ("plan", "force-complete"): od.CommandVerb.PLAN_FORCE_COMPLETE,
    ("volumes", "restore"): od.CommandVerb.VOLUMES_RESTORE,
    ("volumes", "destroy"): od.CommandVerb.VOLUMES_DESTROY,
    ("volumes", "forget"): od.CommandVerb.VOLUMES_FORGET,
}
"""The commands whose arguments are those of the order."""

_OTHERS = {
    ("pod", "restart"),
    ("pod", "replace"),
    ("pod", "move"),
    ("volumes", "grow"),
    ("update", "rollback"),
}


class OnCall:
    """The operator of one service."""

    def __init__(self, world: "World") -> None:
        self._world = world
        self._typed: dict[str, list[float]] = {}

    def lasting_faults(self) -> list[str]:
        """Return the instances that crash again and again, also if they run at this moment."""
        world = self._world
        if not world.is_healed:
            return []
        pods = world.newest.view.pods.values()
        return [f"{pod.name} keeps crashing" for pod in pods if world.will_crash(pod)]

    def act(self) -> None:
        """Read the conditions, and do the first thing that they ask for."""
        if self._world.newest.alive:
            for found in all_conditions(self._world.newest.view):
                if self._follow(found):
                    return

    def _follow(self, found: Condition) -> bool:
        """Return whether the operator has done something about the condition."""
        if found.remedies:
            return self._recover(found)
        if found.severity is INFO and found.code is not ConditionCode.INSTANCE_STOPPED:
            return False
        lines = dict.fromkeys((found.command, *PRINTED.findall(found.text)))
        return any(self._try(line, found) for line in lines if line and line != RECOVER_COMMAND)

    def _recover(self, found: Condition) -> bool:
        """Go through the ways out as `recover` offers them, until one is taken."""
        world, name = self._world, found.instance
        source = world.newest.view.pods[name].restore_source
        if found.code is ConditionCode.RESTORE_FAILING and world.backups and source:
            world.backups.operator.failed.add(source.snapshot)
        for remedy in found.remedies:
            if not remedy.arguments:
                if self._is_enough(remedy, found):
                    return False
            elif self._agrees(list(remedy.arguments), found) and self._is_due(remedy.command):
                if remedy.way is RemedyKind.RESTORE and not world.restore_as_advised(
                    remedy.arguments[1]
                ):
                    self._typed.pop(remedy.command)
                    continue  # the command finds no such backup
                if why := better_way(world, name, remedy):
                    world.judge.violate("BEST", f"{name}: `{remedy.command}` is advised, but {why}")
                world.seen.add(f"way out: {remedy.way}")
                world.judge.counts[f"way out: {remedy.way}"] += 1
                self._type(list(remedy.arguments))
                return True
            elif self._agrees(list(remedy.arguments), found):
                return False  # it was refused, which is no reason to take a worse way
        if found.code is ConditionCode.RESTORE_FAILING and not world.judge.violations:
            world.judge.counts["no backup and no former volume is left"] += 1
            world.gives_up = True
        return False

    def _is_enough(self, remedy: Remedy, found: Condition) -> bool:
        """Return whether waiting or a step by hand ends the fault, and take that step.

        The kind of fault stands for the sentence that a person would read, which may be reworded.
        """
        world, name = self._world, found.instance
        view = world.newest.view
        pod = view.pods[name]
        fault = lasting_fault(view, pod, [e for e in all_conditions(view) if e.instance == name])
        is_first = remedy is found.remedies[0]
        if remedy.way is RemedyKind.WAIT:
            is_away = fault in (LastingFault.AGENT_LOST, LastingFault.CANNOT_LEAVE)
            is_patient = world.clock.now < world.healed_at + PATIENCE_SECONDS
            return is_first and is_away and (is_patient or self._comes_back(name))
        if fault is LastingFault.RESTORE_FAILS:
            has_no_other = remedy.data_until == 0.0 and world.backups is not None
            return has_no_other and world.restore_as_advised(f"latest:{name}")
        if fault is LastingFault.WRONG_DATA:
            return is_first and self._put_back(name)
        if not is_first or fault not in _OF_THE_SERVER:
            return False
        if any(map(world.has_damaged_data, view.pods.values())):
            # The logs show that no version helps. A rollback is needed to get the next advice.
            return not world.has_damaged_data(pod) and fault is not LastingFault.UPDATE_FAILS
        if fault is LastingFault.UPDATE_FAILS:
            rollbacks = {
                each.command for each in found.remedies if each.way is RemedyKind.ROLL_BACK
            }
            return not rollbacks - self._typed.keys() and world.fix_the_version()
        return not world.will_crash(pod) or world.fix_the_version()  # or the cause is over

    def _comes_back(self, name: str) -> bool:
        """Return whether a machine that runs will offer what the instance holds."""
        world = self._world
        pod = world.newest.view.pods[name]
        held = pod.reservation
        agents = [each for each in world.agents if not each.removed]
        if held is None or any(each.id == held.agent_id for each in agents):
            return True
        if unreachable_writers(world.newest.view, name, world.newest.view.unreachable_agents):
            return False  # under another id it waits for a confirmation
        same = (each for each in agents if each.hostname == held.hostname)
        return not pod.replicated_volume_ids and any(world.holds(each, held) for each in same)

    def _put_back(self, name: str) -> bool:
        world = self._world
        if world.stamps is not None:
            world.stamps.fix_by_hand()
        pod, judge = world.newest.view.pods[name], world.agents[0].world.judge.stamps
        there = [each for each in world.agents if each.id == pod.reservation.agent_id]
        is_back = all(
            judge.has_all_data(volume.id, agent.volumes[volume.id].folder)
            for volume in pod.wrong_volumes
            for agent in there
            if volume.id in agent.volumes
        )
        is_of_records = any(each.stamp.wrong.verdict == MOVED_AWAY for each in pod.wrong_volumes)
        return is_back and not is_of_records

    def _try(self, line: str, found: Condition) -> bool:
        words = shlex.split(line)[1:]
        is_order = tuple(words[:2]) in _SIMPLE or tuple(words[:2]) in _OTHERS
        if not (is_order and self._agrees(words, found) and self._is_due(line)):
            return False
        self._type(words)
        return True

    def _is_due(self, line: str) -> bool:
        """Return whether the command may be typed now, and note that it is."""
        now = self._world.clock.now
        times = [time for time in self._typed.get(line, ()) if now - time < AGAIN_SECONDS]
        if len(times) >= TRIES:
            return False
        self._typed[line] = [*times, now]
        return True

    def _agrees(self, words: list[str], found: Condition) -> bool:
        """Answer the question of the command."""
        world = self._world
        parts = dict.fromkeys((*world.parts, *world.agents[0].world.parts))
        answers = (part.agrees(words, found) for part in parts)
        if (answer := next((each for each in answers if each is not None), None)) is not None:
            return answer
        if "--storage" in words and world.moves is None:
            return False  # the agents of this world copy no volumes
        if words[:2] == ["update", "rollback"] and not found.remedies:
            return False  # an update that only waits, or brings old values back, was meant
        if words[:2] in (["pod", "replace"], ["pod", "restart"]) and self._may_write(words[2]):
            return False
        # Only a ranked way out, or what a part knows to be right, may give data up.
        gives_up = (words[0] == "volumes" and words[1] != "grow") or words[:2] == ["pod", "replace"]
        return bool(found.remedies) or not (gives_up or "--force" in words)

    def _may_write(self, name: str) -> bool:
        """Return whether a container that may write to its external volumes is still there."""
        world = self._world
        executors = (e for a in world.agents for e in (*a.executors.values(), *a.orphans))
        there = {id_ for executor in executors for id_ in executor.tasks}
        writers = unreachable_writers(world.newest.view, name, world.newest.view.unreachable_agents)
        return any(not there.isdisjoint(writer.tasks) for writer in writers)

    def _type(self, words: list[str]) -> None:
        """Send the order that the command line sends for these words, once it is confirmed."""
        world, command = self._world, tuple(words[:2])
        world.log(f"on call: holdfast {shlex.join(words)}")
        world.seen.add(f"on call: {' '.join(command)}")
        plain = list(_until_options(words[2:]))
        if words[0] == "restore":
            return  # it was sent when its backup was looked up
        if command == ("adopt", "finish"):
            world.order(od.CommandVerb.ADOPT_FINISH, "")
        elif command == ("update", "rollback"):
            revisions = world.newest.view.revisions
            chosen = revisions[-2] if not plain else revisions[int(plain[0]) - revisions[0].number]
            world.roll_back(world.judge._configs[chosen.config])
        elif command == ("volumes", "grow"):
            path = words[-1] if "--path" in words else ""
            world.order(od.CommandVerb.VOLUMES_GROW, plain[0], size=int(plain[1]), path=path)
        elif command == ("pod", "move"):
            self._move(plain[0], words)
        elif command == ("pod", "replace"):
            self._replace(plain[0], words)
        elif command == ("pod", "restart"):
            name = plain[0]
            named = {risk: (name,) for risk in ("accept", "stopped") if f"{name}:{risk}" in words}
            world.order(od.CommandVerb.POD_RESTART, name, **named)
        else:
            if _SIMPLE[command] is od.CommandVerb.PLAN_FORCE_COMPLETE and plain[0] == DECOMMISSION:
                world.judge.replacements.skips(plain[1])
            force = {"force": True} if "--force" in words else {}
            world.order(_SIMPLE[command], *plain, **force)

    def _replace(self, name: str, words: list[str]) -> None:
        """`recover` sends a replacement that it proposes itself. Each asks for the name."""
        world, view = self._world, self._world.newest.view
        proposed = propose_commands(
            view.recovery_decisions.values(), view.plan_overrides.get(RECOVERY)
        )
        if (action := shlex.join(words)) in (each.name for each in proposed):
            world.order(od.CommandVerb.RECOVER, "all", seen=(action,), empty=(name,))
        else:
            world.order(od.CommandVerb.POD_REPLACE, name, empty=(name,), force="--force" in words)

    def _move(self, name: str, words: list[str]) -> None:
        if "--cancel" in words:
            self._world.order(od.CommandVerb.POD_MOVE_CANCEL, name)
            return
        options = {key: words[words.index(f"--{key}") + 1] for key in _given(words)}
        self._world.order(od.CommandVerb.POD_MOVE, name, **options)


def _until_options(words: list[str]) -> Iterator[str]:
    for word in words:
        if word.startswith("--"):
            return
        yield word


def _given(words: list[str]) -> list[str]:
    return [key for key in ("to", "storage") if f"--{key}" in words]
