"""The services of one framework share a storage, and each has only its own volumes."""

from holdfast.core import operator_commands as od
from holdfast.core.operator_commands import CommandVerb
from holdfast.service.hosted import Hosted
from tests.unit.core.framework.test_scheduler import MultiWorld
from tests.unit.core.replicated.with_storage import REPLICATED, WithStorage


class Many(WithStorage, MultiWorld):
    def host(self, name, more=""):
        what = Hosted(name, REPLICATED, {"NAME": name, "MORE": more}, {})
        return self._answered(self.step(od.DefineService("h", what, what.spec("ours"))))

    def images(self):
        return {name.rpartition(".")[2] for name in self.cluster.images}

    def volumes_of(self, service):
        return set(self.multi.view(self.now).services[service].replicas.volumes)


def test_a_removal_destroys_only_the_volumes_of_that_service():
    world = Many("team", "/team/two")
    world.until(lambda: world.well("team", "/team/two"))
    removed, kept = world.volumes_of("team"), world.volumes_of("/team/two")
    assert (len(removed), len(kept), world.images()) == (2, 2, removed | kept)
    running = world.task_ids("/team/two")

    assert world.command(CommandVerb.UNINSTALL, "team", "team") == 200
    world.until(lambda: "team" not in world.multi.view(world.now).services)
    assert world.images() == world.volumes_of("/team/two") == kept
    assert world.task_ids("/team/two") == running
    assert not [path for path in world.store.load() if path.startswith("team:")]
