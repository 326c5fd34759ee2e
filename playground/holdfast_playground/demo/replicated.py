"""The demo of replicated volumes: a single Redis loses its machine, and keeps its data."""

from typing import Final

from holdfast_playground import ceph as playground_ceph
from holdfast_playground import faults, processes
from holdfast_playground.ceph import Ceph
from holdfast_playground.checker.load import PREFIX, Load
from holdfast_playground.checker.redis import RedisStore
from holdfast_playground.checker.store import Unanswered
from holdfast_playground.cluster import Cluster
from holdfast_playground.demo import drills, opening
from holdfast_playground.demo.checks import CheckFailed, NotYet, require, until
from holdfast_playground.demo.scheduler import SERVICES, Instance, Scheduler
from holdfast_playground.demo.stage import Stage
from holdfast_playground.spec import ClusterSpec

NAME: Final = "redis-0"
STORAGE: Final = "ceph"
FAILOVER_SECONDS: Final = 5
WITH_OSD: Final = (1, 2, 3)
SPEC: Final = ClusterSpec(agents=4, launcher="linux", ping_timeout_seconds=3, credentials=True)


def scheduler(cluster: Cluster) -> Scheduler:
    """Return the scheduler of a Redis on a replicated volume."""
    options = (f"--storage={cluster.layout.storage_classes}",)
    settings = {"STORAGE": STORAGE, "FAILOVER_SECS": str(FAILOVER_SECONDS)}
    return Scheduler(cluster, SERVICES / "redis" / "svc.yml", options, settings)


def play(stage: Stage) -> list[str]:
    """Run all steps. Return the commands with which to look at the server."""
    if why := playground_ceph.obstacle():
        raise CheckFailed(f"replicated volumes do not work on this machine: {why}")
    opening.start_cluster(stage)
    ceph = _start_ceph(stage)
    instance = _deploy(stage)
    # The probe dies with the only Redis. A client outside also knows the last acknowledgements.
    ips = [agent.ip for agent in stage.cluster.agents]
    outside = Load(lambda: RedisStore(ips))
    outside.start()
    try:
        instance = _lose_power(stage, ceph, instance)
        instance = _freeze(stage, ceph, instance)
    finally:
        outside.stop()
    _read_back(stage, outside, instance)
    return [f"redis-cli -h {instance.agent} dbsize", f"ceph --conf {ceph.conf} osd tree"]


def _start_ceph(stage: Stage) -> Ceph:
    with stage.narrator.step("A real Ceph, with a copy of all data in each zone"):
        ceph = Ceph.beside(stage.cluster, WITH_OSD)
        ceph.up()
        disks = ", ".join(f"{host.name} ({host.zone})" for host in ceph.hosts)
        stage.narrator.verified(f"its pool has 3 copies, on {disks}")
        ceph.add_class(stage.cluster, STORAGE)
        stage.narrator.verified("`holdfast storage add` and `holdfast storage install` accept it")
    return ceph


def _deploy(stage: Stage) -> Instance:
    with stage.narrator.step("Holdfast deploys a single Redis on a replicated volume"):
        stage.scheduler.start()
        stage.narrator.say(f"STORAGE={STORAGE} holdfast-scheduler services/redis/svc.yml")
        instance = _running(stage, "the deploy plan is complete")
        _beside_a_copy(stage, instance)
    return instance


def _lose_power(stage: Stage, ceph: Ceph, before: Instance) -> Instance:
    victim = stage.agent_at(before.agent)
    osd = f"osd-{victim.number}"
    with drills.watched(stage, f"kill -9 {victim.name}, with Redis and its copy of the data"):
        stage.cluster.agent_kill(victim.number)
        ceph.kill(osd)
        stage.narrator.say(f"{victim.name} (zone {victim.zone}) is dead. Nobody types a command")
        after = _failed_over(stage, before)
    with stage.narrator.step(f"{victim.name} is started again"):
        ceph.start(osd)
        stage.cluster.agent_start(victim.number)
        stage.cluster.wait_for_agents([victim.number])
        ceph.wait_until_clean()
        stage.narrator.verified("the pool has 3 copies again")
        now = _running(stage, f"{NAME} runs")
        require(now == after, f"{NAME} stays where it is", f"{after} became {now}", NAME)
        stage.narrator.verified(f"{NAME} stays where it is")
    return after


def _freeze(stage: Stage, ceph: Ceph, before: Instance) -> Instance:
    victim = stage.agent_at(before.agent)
    with drills.watched(stage, f"{victim.name} freezes, and wakes after the failover"):
        former = faults.in_containers(stage.cluster, victim.number)
        address = _client_of(stage, victim.number)
        stopped = faults.machine_freeze(stage.cluster, victim.number)
        try:
            stage.narrator.say("its Redis still has the volume mounted, and knows of nothing")
            after = _failed_over(stage, before)
            blocked = {each["addr"]: each["until"] for each in ceph.ceph("osd", "blocklist", "ls")}
            require(address in blocked, "Ceph refuses the former client", f"{blocked}", NAME)
            stage.narrator.verified(f"Ceph refuses the former client until {blocked[address][:10]}")
        finally:
            faults.thaw(stopped)

        def has_ended() -> None:
            if any(map(processes.is_alive, former)):
                raise NotYet("it still runs")

        until(has_ended, "the former Redis ends", 60, NAME)
        stage.narrator.verified(f"{victim.name} has woken, and its Redis has ended")
        drills.writes_go_on(stage, 50, 30)
    return after


def _client_of(stage: Stage, agent: int) -> str:
    """Return the address by which Ceph knows the agent's attachment."""
    (file,) = stage.cluster.layout.agent_attachments(agent).glob("*/address")
    return file.read_text()


def _failed_over(stage: Stage, before: Instance) -> Instance:
    spec = stage.cluster.spec
    stage.narrator.say(
        f"Mesos misses it within {spec.ping_timeout_seconds * (spec.max_ping_timeouts + 1)} s, and"
        f" svc.yml says `failover: {{after-secs: {FAILOVER_SECONDS}}}`"
    )
    after = _running(stage, f"{NAME} runs on another agent", before.agent)
    drills.writes_go_on(stage, 20, 60)
    found = f"{before.volume} became {after.volume}"
    require(after.volume == before.volume, f"{NAME} has its volume", found, NAME)
    stage.narrator.verified("it accepts writes again")
    _beside_a_copy(stage, after)
    return after


def _running(stage: Stage, what: str, away_from: str = "") -> Instance:
    def look() -> Instance:
        for plan in ("deploy", "recovery"):
            if (status := stage.scheduler.plan_status(plan)) != "COMPLETE":
                raise NotYet(f"the {plan} plan is {status}")
        instance = stage.scheduler.instances()[NAME]
        if instance.state != "running" or instance.agent == away_from:
            raise NotYet(f"it is {instance.state} on {instance.agent}: {instance.reason}")
        return instance

    return until(look, what, 180, NAME)


def _beside_a_copy(stage: Stage, instance: Instance) -> None:
    agent = stage.agent_at(instance.agent)
    require(agent.number in WITH_OSD, f"{NAME} runs beside a copy", f"{agent.name} has none", NAME)
    stage.narrator.verified(
        f"{NAME} runs on {agent.name} (zone {agent.zone}), beside a whole copy of its volume"
        f" {instance.volume}"
    )


def _read_back(stage: Stage, outside: Load, instance: Instance) -> None:
    with stage.narrator.step("A client outside the cluster reads all its writes back"):
        store = RedisStore([instance.agent])
        try:
            outside.verify(store.read_all(PREFIX))
        except Unanswered as error:
            raise CheckFailed(f"the keys cannot be read: {error}", NAME) from error
        finally:
            store.close()
        count, wrong = outside.acknowledged, outside.wrong
        found = f"{len(wrong)} faults in {count} writes: {'; '.join(wrong[:5])}"
        require(count > 0 and not wrong, "no acknowledged write is lost", found, NAME)
        stage.narrator.verified(f"all {count:,} have the value that was acknowledged")
