"""What operators order of drills, and what goes wrong with them.

A kind such as `undoing/kill` waits until a drill is stored in that phase.
"""

import random
from dataclasses import replace
from functools import partial

from holdfast.core import operator_commands as od
from holdfast.core.records.drills import DrillPhase
from tests.simulation import faults
from tests.simulation.faults import Fault
from tests.simulation.parts.drills.services import DRILLS, OF_WEB
from tests.simulation.services import with_version
from tests.simulation.victims import chosen, seconds_of

PATIENCE_SECONDS = 150.0
"""So long an operator repeats `drill run` while something is open, or a backup is missing."""


def run_drill(name, service, pick, deadline=None):
    """With an even `pick` the operator names the only copies. One in five names its target."""
    deadline = deadline or service.clock.now + PATIENCE_SECONDS
    named = () if pick % 2 else tuple(service.pod_names())
    instance = chosen(service.pod_names(), pick // 5) if pick % 5 == 4 else ""
    answer = service.order(od.CommandVerb.DRILL_RUN, name, only_copy=named, instance=instance)

    def again(told=None):
        body = told.result().body if told else {"obstacle": "not-now"}
        waits = body.get("obstacle") == "not-now" or "no backup was made yet" in body["message"]
        if waits and service.clock.now < deadline:
            service.clock.after(5.0, repeat)

    def repeat():
        if not service.is_healed:
            run_drill(name, service, pick, deadline)

    answer.add_done_callback(again) if answer else again()


def drill_stop(service, pick):
    service.drills.site.judge.disturb(for_good=False)
    service.order(od.CommandVerb.DRILL_STOP, "")


def drill_dismiss(service, pick):
    service.order(od.CommandVerb.DRILL_DISMISS, "")


def drills_off(service, pick):
    service.drills.change(drills=False)


def drills_on(service, pick):
    service.drills.change(drills=True)


def drills_off_by_start(service, pick):
    """The scheduler is started anew, without the section."""
    if service is service.drills.site.world:
        service.update_to(replace(service.target, drills=None))


def new_version(service, pick):
    if service is not service.drills.site.world:
        service.update(pick)
        return
    service.define(with_version(service.target, f"drilled-{service.next_run()}"))


def web_removed(service, pick):
    """An update removes the pod `web`, and its drill."""
    if service.drills.shape.web:
        service.define(replace(service.drills.shape, web=False).spec())


def _others(service):
    """Return the instances that the last drill has spared, those of the store first."""
    runs = service.newest.view.drill_runs
    return [name for name in service.pod_names() if not runs or name not in runs[-1].instances]


def restart_other(service, pick):
    service.order(
        od.CommandVerb.POD_RESTART, chosen(_others(service), pick) or service.pod_names()[0]
    )


def pause_last(service, pick):
    service.order(od.CommandVerb.POD_PAUSE, service.pod_names()[-1])


def leader_crashes(service, pick):
    task = service.drills.store.leader
    for agent in service.agents if task and task.alive else ():
        if task.id in agent.tasks:
            agent.end_task(task, "TASK_FAILED")


def mute_leader(service, pick):
    """No report of a drill arrives from the leader's executor for `pick` seconds, or up to 60."""
    if (task := service.drills.store.leader) is not None:
        service.drills.site.mute.add(task.pod)
        service.clock.after(pick % 60, partial(service.drills.site.mute.discard, task.pod))


def messages_bad(world, pick):
    world.drills.site.bad_until = world.clock.now + seconds_of(pick, 5.0, 90.0)


def unheard(world, pick):
    """No order of a fault from this scheduler arrives."""
    world.drills.site.unheard = world.newest


def pager_down(world, pick):
    """For `pick` seconds, or up to 200."""
    world.drills.site.deaf_until = world.clock.now + pick % 200


def no_route(world, pick):
    world.drills.site.has_route = False
    world.newest.die()


def cmd_fails(world, pick):
    world.drills.site.keepers.failing["cmd"] += 1


def undo_fails(world, pick):
    world.drills.site.keepers.failing["undo"] += 1 + pick % 150


def other_machine(world, pick):
    """A standby takes over, which knows nothing of the keepers."""
    world.drills.site.machine += 1
    world.newest.die()


def scheduler_away(world, pick):
    """No scheduler runs for `pick` seconds, or up to 400."""
    world.newest.die()
    world.records.away_until = world.clock.now + pick % 400


def master_away(world, pick):
    """For `pick` seconds, or up to 200."""
    world.fail_over(pick % 200)


def slow_clock(world, pick):
    """A scheduler takes over whose clock is `pick` seconds behind, or up to 300."""
    world.drills.site.behind = pick % 300
    world.newest.die()


def check_refuses(world, pick):
    """The disruption check says no for `pick` seconds, and then always yes."""
    world.coordinator.heal()
    world.coordinator.refusal = "no quorum"
    world.clock.after(pick, partial(setattr, world.coordinator, "refusal", ""))


RUNS = {f"run_{name}": partial(run_drill, name) for name in (*DRILLS, *OF_WEB)}
HARMLESS = RUNS | {each.__name__: each for each in (drill_stop, drill_dismiss)}
_ORDERS = (drills_off, drills_on, drills_off_by_start, new_version, restart_other, pause_last)
OF_A_SERVICE = HARMLESS | {f.__name__: f for f in (*_ORDERS, leader_crashes, mute_leader)}
OF_THE_SITE = {
    each.__name__: each
    for each in (
        *(messages_bad, unheard, pager_down, no_route, cmd_fails, undo_fails),
        *(other_machine, scheduler_away, slow_clock, master_away),
    )
}
_OF_STORIES = {each.__name__: each for each in (web_removed, check_refuses)}
OWN = OF_THE_SITE | _OF_STORIES
OWN |= {kind: faults.of_a_service(f, lambda each: each.drills) for kind, f in OF_A_SERVICE.items()}

_ANYWHERE = (
    *("kill", "kill", "crash", "crash", "drill_stop", "drill_stop", "second_scheduler"),
    *("commit_unanswered", "store_away", "store_slow", "master_failover", "stream_half_open"),
    *("lost_accept", "messages_bad", "scheduler_away", "agent_restart", "task_crash"),
)
_MEETS_A_DRILL = (
    *_ANYWHERE,
    *(name for name in (*OF_A_SERVICE, *OF_THE_SITE) if name not in RUNS),
    *("power_loss", "cut_long", "executor_crash", "removed"),
    *("update", "insist", "host_closed", "uninstall", "run_kill-task"),
)
PHASES = [phase.value for phase in DrillPhase if phase is not DrillPhase.ENDED]
_OF_STORAGE = ("fail-over-volume", "restore-backup")


def plan(seed, own=""):
    """Return some drills, half of them that `own` one. In three seeds of four something meets them
    in a phase, and in one of those there are the usual faults, too."""
    chance = random.Random(f"drills {seed}")
    names = [name for name in DRILLS if name not in (*_OF_STORAGE, "move-instance")]
    names += [own] * len(names) if own else []
    usual, kinds = faults.plan(seed) if seed % 4 == 3 else [], _MEETS_A_DRILL
    if own in _OF_STORAGE:  # their worlds have their own updates and faults of machines
        names, usual, kinds = [own], [], _ANYWHERE
    found = [replace(fault, at=round(fault.at / 3 + 60.0, 2)) for fault in usual]
    found += [Fault(20.0, "backup_now", 0)] if own == "restore-backup" else []
    for at in (70.0, 170.0, 270.0)[: chance.choice((1, 2, 3))]:
        found.append(Fault(at, f"run_{chance.choice(names)}", chance.randrange(10_000)))
        for _ in range(chance.choice((1, 2, 4)) if seed % 4 else 0):
            kind, phase = chance.choice(kinds), chance.choice((*PHASES, "fault"))
            found.append(Fault(at - 1.0, f"{phase}/{kind}", chance.randrange(10_000)))
    return sorted(found, key=lambda fault: fault.at)
