"""What operators order during an adoption, and what happens to the old scheduler."""

import random

from holdfast.core import operator_commands as od
from tests.simulation.faults import Fault, switched_on
from tests.simulation.parts.adoption.old_schedulers import Marathon
from tests.simulation.victims import chosen, seconds_of

MOMENTS = ("crossing", "relabelling", "relabelled", "adopted", "given_back")
"""Its stop is stored; the first call is about to be sent, or was; a scheduler has the instance."""


def adopt(world, pick):
    world.adoption.start()


def adopt_first(world, pick):
    world.adoption.start(first=True)


def undo(world, pick):
    world.adoption.undo("")


def undo_one(world, pick):
    world.adoption.undo(chosen(world.pod_names(), pick))


def finish(world, pick):
    world.order(od.CommandVerb.ADOPT_FINISH, "")


def replace_adopted(world, pick):
    """The operator gives up the data of an adopted instance, and with it the way back."""
    pod = world.newest.view.pods.get(chosen(world.pod_names(), pick))
    if pod is not None and pod.adoption and pod.adoption.wanted and not pod.is_unadopted:
        world.order(od.CommandVerb.POD_REPLACE, pod.name, force=True, empty=(pod.name,))


def old_returns(world, pick):
    """dcos-commons is started, perhaps after its lock was cleared; or the app is scaled up."""
    world.adoption.old.start(by_force=pick // 7 % 3 > 0)


def old_removed(world, pick):
    """The app is deleted, or the service uninstalled."""
    old_returns(world, pick)
    world.adoption.old.remove()


def old_wipes(world, pick):
    """An instance is wiped in Marathon, or replaced in dcos-commons."""
    old = world.adoption.old
    old.wipe(chosen(list(old.instances), pick))


def old_replaces(world, pick):
    """An adopted instance looks failed to its old scheduler, and somebody replaces it there."""
    part, pods = world.adoption, world.judge.plans.pods
    adopted = sorted(name for name, pod in pods.items() if pod.adoption and not pod.is_unadopted)
    if name := chosen(adopted, pick):
        if not isinstance(part.old, Marathon):
            part.old.start(by_force=True)
        free = [agent for agent in world.agents if not agent.volumes]
        if (agent := chosen(free, pick)) and part.old.replace(name, agent):
            world.judge.twins_since[name] = world.clock.now
            world.seen.add("a twin")


def old_restarts(world, pick):
    """The app is restarted or updated, which the manual forbids meanwhile."""
    if isinstance(old := world.adoption.old, Marathon):
        world.adoption.meddled = True
        old.restart()


def old_task_crash(world, pick):
    old = world.adoption.old
    instance = chosen(list(old.instances.values()), pick)
    for run in list(instance.agent.old_runs.values()):
        instance.agent.end_old(run)


def old_away(world, pick):
    """Marathon's API, or the ZooKeeper of dcos-commons, does not answer."""
    world.adoption.away_until = world.clock.now + seconds_of(pick, 2.0, 90.0)


def survey_slow(world, pick):
    """Each request to the old scheduler, the master or an agent takes seconds."""
    world.adoption.slow_until = world.clock.now + seconds_of(pick, 5.0, 60.0)


def agent_freezes(world, pick):
    """The master accepts calls that the agent never stores, because it restarts first."""
    agent = chosen(world.agents, pick)
    agent.frozen_session = agent.session

    def restart():
        agent.stop_process()
        agent.start_process()

    world.clock.after(seconds_of(pick, 1.0, 8.0), restart)


ORDERS = (adopt, adopt_first, undo, undo_one, finish)
TROUBLES = (old_returns, old_restarts, old_task_crash, old_away, survey_slow, agent_freezes)
LOSSES = (old_removed, old_wipes, replace_adopted)
OWN = {each.__name__: each for each in (*ORDERS, *TROUBLES, *LOSSES, old_replaces)}

DEATHS = (
    *("kill", "crash", "second_scheduler", "session_lost", "store_away", "master_failover"),
    *("agent_restart", "link_reset", "power_loss", "power_loss_new_id", "cut_long", "update"),
)
LEFT_OUT = ("forget_tasks", "wipe_meta", "uninstall", "records_lost", "neighbour", "restore_backup")
"""An old task takes no lock, so nothing protects it from a process that Mesos has forgotten. The
others need a service that Holdfast has made."""

BEGIN = 10.0
"""The scheduler has subscribed by then."""


def plan(seed: int) -> list[Fault]:
    """Return the orders of a seed, and faults of which half wait for a moment of the adoption."""
    chance = random.Random(f"adoption {seed}")
    until = BEGIN + chance.choice((30.0, 90.0, 240.0))
    usual = [kind for kind in switched_on(seed) if kind not in LEFT_OUT]
    kinds = chance.choices([*ORDERS, adopt, undo, undo_one], k=chance.choice((0, 1, 3, 6)))
    kinds += chance.choices(TROUBLES, k=chance.choice((0, 1, 2, 4)))
    kinds += chance.choices(LOSSES, k=chance.choice((0, 0, 1)))
    names = [each.__name__ for each in kinds] + chance.choices(DEATHS, k=chance.choice((0, 1, 3)))
    names += chance.choices(usual or DEATHS, k=chance.choice((0, 2, 6)))
    names += chance.choices(("update_badly", "resize", "recover"), k=chance.choice((0, 0, 1)))
    timed = [(BEGIN, chance.choice(("adopt", "adopt", "adopt_first")))]
    for name in names:
        at = chance.choice((BEGIN, chance.uniform(BEGIN, until)))
        waits = at == BEGIN and f"{chance.choice(MOMENTS)}/"
        timed.append((chance.choice((at, chance.uniform(at, until))), f"{waits or ''}{name}"))
    twins = random.Random(f"twins {seed}")
    if twins.random() < 0.2:
        at = twins.uniform(BEGIN, until + 60.0)
        timed.append(twins.choice(((at, "old_replaces"), (BEGIN, "adopted/old_replaces"))))
    timed.sort(key=lambda each: each[0])
    return [Fault(round(at, 2), kind, chance.randrange(10_000)) for at, kind in timed]
