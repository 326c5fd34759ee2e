"""An operator rolls back an update that has stopped at a crashing instance."""

from holdfast.core.operator_commands import DefineService
from holdfast.service.recipe import unpack


def test_only_the_updated_instance_restarts_and_the_rollback_lasts(stage):
    stage.install()
    volume, other = stage.volume(), stage.task("db-2")
    stage.world.update_badly(0)
    stage.until(lambda: stage.scheduler.alive and stage.scheduler.view.update_failures)
    stage.restart()

    good, _bad = stage.scheduler.view.revisions
    recipe = unpack(good.recipe)
    stage.scheduler.order(DefineService("back", recipe.hosted, recipe.spec, rollback=good.number))
    stage.until(lambda: stage.scheduler.view.target_id == good.config)
    stage.restart()  # with the file of the bad update
    stage.until(lambda: not stage.codes())

    view = stage.scheduler.view
    assert [each.cause for each in view.revisions] == [
        "install",
        "scheduler start",
        "rollback to 1",
    ]
    assert {pod.launched_with for pod in view.pods.values()} == {good.config}
    assert (stage.volume(), stage.task("db-2")) == (volume, other)
