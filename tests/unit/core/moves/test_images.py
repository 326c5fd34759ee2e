"""The receiver of a move pulls the instance's image."""

from dataclasses import replace

import pytest

from holdfast.core import effects as ef
from holdfast.core.events import AgentInspected
from holdfast.core.records.plan import PlanStatus
from holdfast.mesos.messages import AgentFeatures
from holdfast.secrets.delivery import Delivery
from holdfast.secrets.store import SecretStore
from holdfast.service.model import SecretSpec
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.pull import ENV_LOGIN
from tests.unit.core.made_up_offers import service
from tests.unit.core.moves.copying import copying
from tests.unit.core.world import World

ISOLATORS = frozenset({"filesystem/linux", "docker/runtime"})
ABLE = AgentFeatures("linux", ISOLATORS, frozenset({"docker"}), True, (1, 11, 0))
SECRETS = SecretSpec("a", "login", ENV_LOGIN, None), SecretSpec("b", "password", "PASSWORD", None)


@pytest.mark.parametrize("space", [None, "/db"])
def test_the_receiver_gets_the_image_and_its_login_but_no_other_secret(tmp_path, space):
    spec = service(1)
    spec = replace(spec, pods=(replace(spec.pods[0], image="db:1", secrets=SECRETS),))
    world = World(spec, 2)
    world.settings = replace(world.settings, secret_space=space)
    world.start(spec)
    world.round()
    world.step(*(AgentInspected(agent, ABLE) for agent in world.agents))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    copying(world.settle())

    (tmp_path / "login").touch(0o600)
    (tmp_path / "login").write_text("{}")
    of_receiver, _ = [call for call in world.calls if isinstance(call, ef.Accept)][-2:]
    operations = Delivery(SecretStore(tmp_path, {}), None).filled(of_receiver.operations)
    (receiver,) = operations[-1]["launch"]["task_infos"]
    launch = TaskLaunch.decode(receiver["data"])
    assert launch.pull is not None
    assert launch.container["mesos"]["image"]["docker"]["name"] == "db:1"
    handed = [(each.variable, each.content) for each in launch.secrets[1:]]
    assert handed == ([] if space else [(ENV_LOGIN, b"{}")])
    assert (ENV_LOGIN in str(receiver["executor"])) == bool(space)
    assert "PASSWORD" not in str(receiver["executor"])
