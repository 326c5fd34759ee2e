"""Keys that Mesos is too old for: refused when they are new, and kept by what runs with them."""

from dataclasses import replace

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.offers.agent_features import RETRY_SECONDS
from holdfast.core.offers.versioned_keys import versioned_keys
from holdfast.mesos.messages import AgentFeatures
from holdfast.mesos.parse import parse_version
from holdfast.service.hosted import Hosted
from holdfast.service.model import (
    AccessMode,
    ExternalVolumeSpec,
    HostVolumeSpec,
    LimitsSpec,
    SeccompSpec,
)
from tests.unit.core.framework.test_scheduler import YAML, MultiWorld
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import World

ISOLATORS = frozenset(
    {"filesystem/linux", "namespaces/ipc", "linux/seccomp", "docker/volume", "cgroups/all"}
)
NEW = "1.11.0"
SHM = {"shm_size_mb": 16}
LOGS = HostVolumeSpec("logs", "/var/log", "logs", AccessMode.RO)
READ_ONLY = {"host_volumes": (LOGS,)}


def having(count=1, cmd="run", **keys):
    spec = service(count)
    tasks = tuple(replace(task, cmd=cmd) for task in spec.pods[0].tasks)
    return replace(spec, pods=(replace(spec.pods[0], **{"tasks": tasks, **keys}),))


class WithVersions:
    """Gives the master and the agents of a world their versions. Agents answer at once."""

    master = agent = NEW
    isolators = ISOLATORS

    def step(self, *events, after=0.0):
        events = [
            replace(each, master=replace(each.master, version=self.master))
            if isinstance(each, ev.Subscribed)
            else each
            for each in events
        ]
        effects = super().step(*events, after=after)
        version = parse_version(self.agent)
        features = AgentFeatures("linux", self.isolators, frozenset(), False, version)
        for each in effects:
            if isinstance(each, ef.InspectAgent):
                self.step(ev.AgentInspected(each.agent_id, features))
        return effects


class Cluster(WithVersions, World):
    def __init__(self, spec, master=NEW, agent=NEW):
        self.master, self.agent = master, agent
        super().__init__(spec, agents=2)

    def why(self, name="db-0"):
        return self.core.view(self.now).explanations[name]

    def too_old(self):
        found = all_conditions(self.core.view(self.now))
        return [each.text for each in found if each.code is ConditionCode.MESOS_TOO_OLD]

    def update(self, spec):
        effects = self.step(od.DefineService("u", Hosted(spec.name, "", {}, {}), spec))
        (reply,) = [each for each in effects if isinstance(each, ef.Reply)]
        return reply.body["message"]


def upgraded(keys, master, agent):
    """Return a cluster in which an instance was launched without a look at the versions."""
    world = Cluster(having(**keys)).settle()
    world.master, world.agent = master, agent
    world.forget()
    world.start(having(**keys))
    return world.settle()


@pytest.mark.parametrize(
    ("keys", "master", "agent", "why"),
    [
        (SHM, NEW, "1.8.1", "shm-size (it needs Mesos 1.9 or later, but the agent has 1.8.1)"),
        (SHM, "1.8.1", NEW, "shm-size (it needs Mesos 1.9 or later, but the master has 1.8.1)"),
        (
            READ_ONLY,
            "1.6.2",
            "1.6.2",
            "host-volumes.logs.mode (it needs Mesos 1.7 or later, but the agent has 1.6.2)",
        ),
        (
            {"external_volumes": (ExternalVolumeSpec("e", "d", "e", mode=AccessMode.RO),)},
            NEW,
            "1.6.2",
            "external-volumes.e.volume-mode (it needs Mesos 1.7 or later, but the agent has 1.6.2)",
        ),
        (
            {"seccomp": SeccompSpec(profile="strict")},
            "1.7.3",
            NEW,
            "seccomp-profile-name (it needs Mesos 1.8 or later, but the master has 1.7.3)",
        ),
    ],
)
def test_no_new_instance_starts_with_a_key_that_would_be_ignored(keys, master, agent, why):
    world = Cluster(having(**keys), master, agent).settle()
    assert world.launched == []
    assert world.why().agents["host-1"] == f"agent: cannot: {why}"


@pytest.mark.parametrize(("keys", "version"), [(SHM, "1.9.0"), (READ_ONLY, "1.7.1")])
def test_the_first_version_with_a_feature_is_enough(keys, version):
    world = Cluster(having(**keys), version, version).settle()
    assert (world.running(), world.too_old()) == ({"db-0-node"}, [])


def test_the_container_of_an_image_does_not_pass_the_master():
    pod = having(image="db", seccomp=SeccompSpec(unconfined=True)).pods[0]
    assert not any(key.feature.too_old((1, 7, 3), (1, 10, 0)) for key in versioned_keys(pod))


def test_a_first_start_names_the_key_at_once():
    world = Cluster(having(**SHM), "1.8.1", "1.8.1")
    cause = "needs Mesos 1.9 or later, but the master has 1.8.1"
    remedy = "Remove the key, or upgrade Mesos"
    assert world.warnings == [f"svc.yml: pods.db.shm-size: {cause}. {remedy}"]
    assert world.too_old()[0].startswith(f"pods.db.shm-size {cause}. ")


@pytest.mark.parametrize(
    ("keys", "master", "agent", "found"),
    [
        (SHM, "1.8.1", "1.8.1", "the master has 1.8.1"),
        (SHM, NEW, "1.8.1", "the agent host-1 has 1.8.1"),
        (READ_ONLY, "1.6.2", "1.6.2", "the agent host-1 has 1.6.2"),
    ],
)
def test_a_running_instance_keeps_running_and_restarts_with_a_warning(keys, master, agent, found):
    world = upgraded(keys, master, agent)
    assert (world.killed, world.running()) == ([], {"db-0-node"})
    (warning,) = world.too_old()
    assert f"{found}. Such a key has no effect" in warning
    volumes = [each.id for each in world.pod("db-0").local_volumes]
    world.end("db-0-node")
    world.until(world.running)
    assert [each.id for each in world.pod("db-0").local_volumes] == volumes


def test_an_agent_that_reboots_with_an_older_mesos_is_noticed_before_the_restart():
    world = upgraded(READ_ONLY, NEW, NEW)
    assert world.too_old() == []
    world.agent = "1.6.2"
    world.step(after=1.0)
    world.end("db-0-node")
    world.until(world.running)
    (warning,) = world.too_old()
    assert "the agent host-1 has 1.6.2" in warning


def test_an_old_answer_does_not_count_for_a_replaced_instance():
    world = upgraded(READ_ONLY, NEW, NEW)
    world.agent = "1.6.2"
    world.step(after=RETRY_SECONDS + 1)
    world.step(od.ReplacePod("db-0", force=True, empty=("db-0",)))
    assert world.settle(6, after=1.0).too_old()


@pytest.mark.parametrize(
    ("limits", "isolator"),
    [(LimitsSpec(memory_mb=4096), "cgroups/mem"), (LimitsSpec(cpus="unlimited"), "cgroups/cpu")],
)
def test_an_update_stops_no_instance_for_limits_that_its_agent_would_refuse(limits, isolator):
    world = upgraded({}, NEW, NEW)
    world.isolators = frozenset({"filesystem/linux"})
    (pod,) = having().pods
    world.update(having(tasks=tuple(replace(task, limits=limits) for task in pod.tasks)))
    assert (world.settle(6, after=1.0).killed, world.running()) == ([], {"db-0-node"})
    assert f"--isolation=...,{isolator}" in str(world.why())


def test_the_warning_ends_when_the_agent_is_upgraded():
    world = upgraded(SHM, NEW, "1.8.1")
    world.agent = NEW
    assert world.settle(2, after=RETRY_SECONDS).too_old() == []


def test_an_update_restarts_the_instance_with_its_key_but_adds_no_instance():
    world = upgraded(SHM, "1.8.1", "1.8.1")
    assert "is being updated" in world.update(having(2, "other", **SHM))
    world.settle(30)
    assert world.killed == world.names_launched() == ["db-0-node"]
    assert "shm-size (it needs Mesos 1.9" in world.why("db-1").agents["host-2"]


@pytest.mark.parametrize("master", ["1.8.1", NEW])
def test_an_instance_that_gets_a_new_volume_is_not_stranded(master):
    """With a new master, only the agent of its retired volume may run it without the key."""
    world = upgraded(SHM, master, "1.8.1")
    former = world.pod("db-0").reservation
    assert world.order(od.CommandVerb.POD_REPLACE, "db-0") == 200
    assert world.settle(30).running() == {"db-0-node"}
    assert world.pod("db-0").reservation.volumes != former.volumes
    assert master != NEW or world.pod("db-0").reservation.hostname == former.hostname


def test_a_key_that_fails_the_task_is_not_kept():
    tasks = tuple(replace(task, limits=LimitsSpec(cpus=2.0)) for task in having().pods[0].tasks)
    world = upgraded({"tasks": tasks}, NEW, "1.9.0")
    world.end("db-0-node")
    assert world.settle(30).launched == []


@pytest.mark.parametrize(
    ("before", "after"),
    [({}, SHM), (READ_ONLY, {"host_volumes": (LOGS, replace(LOGS, name="more"))})],
)
def test_an_update_stops_no_instance_for_a_key_that_its_agent_ignores(before, after):
    world = upgraded(before, NEW, "1.6.2")
    assert "is being updated" in world.update(having(**after))
    world.settle(30)
    assert world.killed == []
    assert world.why().reason.startswith("it keeps running unchanged: agent host-1 cannot: ")
    world.end("db-0-node")
    world.until(world.running)


def test_an_update_that_adds_a_key_is_refused_by_the_version_of_the_master():
    world = upgraded({}, "1.8.1", "1.8.1")
    assert world.update(having(**SHM)) == (
        "db was refused: pods.db.shm-size: needs Mesos 1.9 or later, but the master has 1.8.1."
        " Remove the key, or upgrade Mesos. Nothing was changed"
    )
    assert world.core.ledger.service == having()


@pytest.mark.parametrize(("master", "is_added"), [("1.9.0", False), ("1.10.0", True), ("", True)])
def test_a_new_service_is_refused_by_the_version_of_the_master(master, is_added):
    world = type("Many", (WithVersions, MultiWorld), {"master": master})()
    yaml = YAML.replace("count: 2", "count: 2\n    image: web")
    hosted = Hosted("web", yaml, {"NAME": "web", "MORE": ""}, {})
    world.step(od.DefineService("h", hosted, hosted.spec("ours")))
    assert ("web" in world.multi.view(world.now).services) == is_added


@pytest.mark.parametrize("master", ["1.5.3", "1.6.1", "1.7.0"])
def test_the_scheduler_warns_of_an_unsupported_master(master):
    world = Cluster(having(), master, master).settle()
    assert world.running() == {"db-0-node"}
    (warning,) = world.too_old()
    assert warning.startswith(f"a master of Mesos {master} ")
    assert world.warnings == [warning]


def test_no_serving_instance_gets_new_volumes_while_its_update_fits_no_agent():
    world = upgraded({}, NEW, "1.8.1")
    world.update(having(**SHM))
    world.settle(30)
    assert world.order(od.CommandVerb.POD_REPLACE, "db-0") == 409
    assert world.settle(30).killed == []
    world.update(having())
    world.settle(30)
    assert world.order(od.CommandVerb.POD_REPLACE, "db-0") == 200


def test_a_restart_beside_such_an_update_does_not_blame_a_lack_of_room():
    world = upgraded({}, NEW, "1.8.1")
    world.update(having(**SHM))
    world.settle(30)
    world.core._parts.headroom.record_fallback("db-0", world.pod("db-0").reservation, world.now)
    assert "cannot: shm-size" in world.settle(30).why().reason
