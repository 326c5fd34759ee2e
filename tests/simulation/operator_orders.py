"""What operators do meanwhile, with the service and with Mesos."""

from collections.abc import Callable

from holdfast.core import operator_commands as od
from holdfast.core.plans.derive import RECOVERY
from holdfast.core.recovery.proposal import REPLACE_POD, propose_commands
from holdfast_executor.contract.volume_use import VolumeUse
from tests.simulation.neighbour import neighbour
from tests.simulation.schedule import Planned
from tests.simulation.victims import chosen, seconds_of
from tests.simulation.world import NEIGHBOUR, World

# -- the operator ---------------------------------------------------------------------------------


def pod_restart(world: World, pick: int) -> None:
    _order(world, od.CommandVerb.POD_RESTART, pick)


def pod_replace(world: World, pick: int) -> None:
    _order(world, od.CommandVerb.POD_REPLACE, pick)


def _order(world: World, verb: od.CommandVerb, pick: int) -> None:
    """Every other one is meant whatever it costs."""
    pod = chosen(world.pod_names(), pick)
    if pod is not None:
        named = verb is od.CommandVerb.POD_REPLACE and pick // 64 % 2 == 0
        world.order(verb, pod, **({"empty": (pod,)} if named else {}))


def recover(world: World, pick: int) -> None:
    """The operator agrees to all that is proposed; now and then he names one instance, too."""
    view = world.newest.view
    actions = propose_commands(view.recovery_decisions.values(), view.plan_overrides.get(RECOVERY))
    pod = chosen([each.target for each in actions if each.verb == REPLACE_POD], pick)
    empty = (pod,) if pod is not None and pick % 3 == 0 else ()
    if actions:
        seen = tuple(action.name for action in actions)
        world.order(od.CommandVerb.RECOVER, "all", seen=seen, empty=empty)


def restore(world: World, pick: int) -> None:
    """A retired volume is wanted back, perhaps whatever else is down."""
    view = world.newest.view
    volumes = [v.id for left in view.retired.values() for v in left.reservation.volumes]
    volume = chosen(sorted(volumes), pick)
    if volume is not None:
        world.order(od.CommandVerb.VOLUMES_RESTORE, volume, force=pick % 2 == 1)


def restore_backup(world: World, pick: int) -> None:
    """An instance, or all with copies of each other's data, return to a backup."""
    pod = chosen([pod for pod in world.target.pods for task in pod.tasks if task.backup], pick)
    if pod is not None:
        world.restore_made_up_backup(pod, pick)


def insist(world: World, pick: int) -> None:
    """An order that is to be carried out whatever else is down."""
    pod = chosen(world.pod_names(), pick // 2)
    verb = od.CommandVerb.POD_REPLACE if pick % 2 else od.CommandVerb.POD_RESTART
    if pod is not None:
        world.order(verb, pod, force=True)


def host_closed(world: World, pick: int) -> None:
    """The operator services a machine with the means of the service itself."""
    host = world.agents[pick % len(world.agents)].hostname
    world.order(od.CommandVerb.MAINTENANCE_START, host)

    def end() -> None:
        world.order(od.CommandVerb.MAINTENANCE_END, host)

    world.clock.after(seconds_of(pick, 5.0, 300.0), end)


def resize(world: World, pick: int) -> None:
    """Volumes of an instance, or of all of a type, are to grow or shrink; or one fills.

    To shrink, their use must be known: now and then there is too much on them.
    """
    view = world.newest.view
    held = [
        (pod, volume)
        for _, pod in sorted(view.pods.items())
        for volume in (pod.reservation.volumes if pod.reservation else ())
    ]
    found = chosen(held, pick)
    if found is None:
        return
    pod, volume = found
    more = (10, 40, 3000, -10, -30, 0)[pick // 7 % 6]
    if more == 0:
        use = {volume.id: VolumeUse(volume.size_mb * 0.95, 9000.0, 5000.0)}
        world.use(use)
        return
    if more < 0:
        used = volume.size_mb * (0.1 if pick % 4 else 0.9)
        use = {each.id: VolumeUse(used, 9000.0, 5000.0) for _, each in held}
        world.use(use)
        world.judge.shrinks |= {each.id for other, each in held if other.type == pod.type}
    verb = od.CommandVerb.VOLUMES_GROW if more > 0 else od.CommandVerb.VOLUMES_SHRINK
    size = max(1, int(volume.size_mb) + more)
    name = pod.type if pick % 3 == 0 else pod.name
    world.order(verb, name, size=size, path=volume.path)


def drain(world: World, pick: int) -> None:
    agent = world.agents[pick % len(world.agents)]
    id_ = agent.id
    world.master.drain(agent)
    world.clock.after(seconds_of(pick, 5.0, 300.0), lambda: world.master.reactivate(id_))


def schedule(world: World, pick: int) -> None:
    """A machine is to be serviced; when the time comes it is, if the service said yes.

    One of three is away for longer than planned, and stays in the schedule meanwhile.
    """
    agent = world.agents[pick % len(world.agents)]
    start = world.clock.now + seconds_of(pick // 7, 20.0, 600.0)
    window = Planned(start, start + seconds_of(pick, 20.0, 200.0))
    late = seconds_of(pick // 11, 60.0, 300.0) if pick % 3 == 1 else 0.0
    world.master.plan_maintenance(agent.hostname, window)

    def begin() -> None:
        if world.master.schedule.accepted.get(agent.id) == window:
            world.judge.recovery.serviced[agent.id] = window.end
            agent.power_off()

    def end() -> None:
        agent.power_on(new_id=False)
        if world.master.schedule.windows.get(agent.hostname) == window:
            world.master.plan_maintenance(agent.hostname, None)

    world.clock.at(window.start, begin)
    world.clock.at(window.end + late, end)


def destroy(world: World, pick: int) -> None:
    """A retired or quarantined volume, or, which must be refused, one in use."""
    view = world.newest.view
    volumes = [v.id for left in view.retired.values() for v in left.reservation.volumes]
    volumes += [q.id for q in view.quarantined.values() if q.kind == "volume"]
    if pick % 5 == 0:
        volumes = [v.id for p in view.pods.values() if p.reservation for v in p.reservation.volumes]
    volume = chosen(sorted(volumes), pick)
    if volume is not None:
        # Of what is foreign the owner is named now and then: else it must be refused.
        named = volume in world.judge.foreign and pick % 3 == 0
        world.order(od.CommandVerb.VOLUMES_DESTROY, volume, owner=NEIGHBOUR if named else None)


def pod_pause(world: World, pick: int) -> None:
    _pause(world, od.CommandVerb.POD_PAUSE, pick)


def pod_resume(world: World, pick: int) -> None:
    _pause(world, od.CommandVerb.POD_RESUME, pick)


def _pause(world: World, verb: od.CommandVerb, pick: int) -> None:
    """A whole pod instance, or one task of it."""
    pod = chosen(world.pod_names(), pick)
    if pod is None:
        return
    known = world.newest.view.pods.get(pod)
    task = chosen(known.tasks, pick // 7) if known is not None and pick % 2 else None
    world.order(verb, pod, tasks=() if task is None else (task.name,))


def uninstall(world: World, pick: int) -> None:
    """By an operator's order, or by the environment the scheduler is started with from now on."""
    world.uninstall(by_order=pick % 2 == 0)


def update(world: World, pick: int) -> None:
    world.update(pick)


def update_badly(world: World, pick: int) -> None:
    world.update_badly(pick)


def plan_start(world: World, pick: int) -> None:
    """A plan of one's own, each time with another parameter."""
    own = chosen(sorted(world.own_plans()), pick)
    if own is not None:
        world.start_plan(own)


def plan_stop(world: World, pick: int) -> None:
    own = chosen(sorted(world.own_plans()), pick)
    if own is not None:
        world.order(od.CommandVerb.PLAN_STOP, own)


def plan_interrupt(world: World, pick: int) -> None:
    _plan_order(world, od.CommandVerb.PLAN_INTERRUPT, pick, steps=False)


def plan_continue(world: World, pick: int) -> None:
    """The plan goes on, or a phase of it; a canary, if there is one, is let go."""
    _plan_order(world, od.CommandVerb.PLAN_CONTINUE, pick, steps=False)


def plan_restart(world: World, pick: int) -> None:
    _plan_order(world, od.CommandVerb.PLAN_RESTART, pick)


def plan_force_complete(world: World, pick: int) -> None:
    _plan_order(world, od.CommandVerb.PLAN_FORCE_COMPLETE, pick)


def _plan_order(world: World, verb: od.CommandVerb, pick: int, steps: bool = True) -> None:
    """About a whole plan, a phase or a step."""
    plan = chosen(world.newest.view.plans, pick)
    phase = chosen(plan.phases, pick // 5) if plan is not None and pick % 3 else None
    step = chosen(phase.steps, pick // 25) if phase is not None and steps and pick % 2 else None
    if plan is not None:
        world.order(verb, plan.name, phase.name if phase else None, step.name if step else None)


ORDERS: dict[str, Callable[[World, int], None]] = {
    action.__name__: action
    for action in (
        pod_restart,
        pod_replace,
        insist,
        recover,
        restore,
        restore_backup,
        pod_pause,
        pod_resume,
        destroy,
        update,
        update_badly,
        plan_start,
        plan_stop,
        plan_interrupt,
        plan_continue,
        plan_restart,
        plan_force_complete,
        resize,
        host_closed,
        drain,
        schedule,
        neighbour,
        uninstall,
    )
}
"""Each switch by its name."""
