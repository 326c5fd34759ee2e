"""What an operator sees of encrypted volumes, and what `--rebuild` finds of them."""

import random

import pytest

from holdfast.api.routes.pod_bodies import instance_body, loss_body
from holdfast.core.conditions.codes import CRITICAL, ConditionCode
from holdfast.core.instances.encryption import why_secret_unproven
from holdfast.core.records.encryption import Encryption
from holdfast.rebuild.choices import Choices
from holdfast.rebuild.cluster import parse_cluster
from holdfast.rebuild.framework import rebuild
from tests.simulation.bad_states.of_encryption import install
from tests.simulation.bad_states.stage import definition
from tests.simulation.clock import START
from tests.simulation.lost_records import state
from tests.simulation.parts.encryption import part
from tests.simulation.parts.encryption.places import SECRET, VALUE, Places
from tests.simulation.parts.moves.part import Moves


def test_a_key_is_shredded_only_by_name_and_the_list_tells(operator, tmp_path):
    with operator.stage(tmp_path) as stage:
        places, former = install(stage, True), stage.volume()
        assert " encrypted " in operator.run("holdfast volumes list").output
        stage.world.order("pod move", "db-0")
        stage.until(lambda: stage.volume() != former and not stage.codes())
        for agent in stage.world.agents:
            if former in agent.volumes:
                agent.power_off()
        shred = f"holdfast volumes destroy {former} --shred"
        assert operator.run(shred).exit_code != 0
        assert places.folder.files[former].sealed
        assert "is destroyed in ZooKeeper" in operator.run(f"{shred} --yes-destroy {former}").output
        assert not places.folder.files[former].sealed
        assert " shredded " in operator.run("holdfast volumes list").output


def test_an_instance_that_is_down_waits_for_its_key_and_starts_with_it(operator, tmp_path):
    with operator.stage(tmp_path) as stage:
        places, volume = install(stage, {"secret": SECRET}), stage.volume()
        places.value = VALUE[::-1]
        stage.wait(10.0)
        stage.agent().end_task(stage.task(), "TASK_FAILED")
        stage.until(lambda: stage.codes().get(ConditionCode.VOLUME_KEY_MISSING) is CRITICAL)
        assert "another value" in operator.run("holdfast explain db-0").output
        places.value = VALUE
        stage.until(lambda: not stage.codes())
        assert stage.volume() == volume


def one_volume(encryption, count=1):
    volume = {"path": "data", "type": "ROOT", "size": 100, "encryption": encryption}
    return {"pod": {"count": count}, "task": {"volume": volume}}


def test_no_volume_is_made_under_a_secret_that_has_changed(stage, operator):
    places = install(stage, {"secret": SECRET})
    places.value = VALUE[::-1]
    stage.update(**one_volume({"secret": SECRET}, count=2))
    stage.wait(60.0)
    for command in ("replace db-0 --yes --force", "move db-0"):
        assert "has another value" in operator.run(f"holdfast pod {command}").output
    assert sum(len(agent.volumes) for agent in stage.world.agents) == 1
    places.value = VALUE
    stage.until(lambda: not stage.codes())
    assert [key.missing for key in stage.scheduler.view.shortage.keys.known.values()] == ["", ""]


@pytest.mark.parametrize(
    "command",
    ["pod move db-0", "pod replace db-0 --yes", "maintenance start {host} --move --timeout 1"],
)
def test_each_command_and_its_question_say_that_the_new_volume_is_plain(stage, operator, command):
    install(stage, True)
    stage.update(**one_volume(False))
    stage.wait(10.0)
    plain, view = "volume data of db-0 is NOT encrypted", stage.scheduler.view
    assert plain in loss_body(view, "db-0", view.taken_at)["message"]
    assert plain in instance_body(view, "db-0")["new_volumes"][0]
    answer = operator.run(f"holdfast {command.format(host=stage.agent().hostname)}").output
    assert plain in " ".join(answer.split())


def test_rebuilt_records_know_where_the_key_is_and_allow_no_new_setup(operator, tmp_path):
    with operator.stage(tmp_path) as stage:
        install(stage, {"secret": SECRET})
        world = stage.world
        seen = parse_cluster(state(world.master, world.target, world.records.recorded_tasks))
        (made,) = rebuild(world.target, seen, START, Choices(())).services.values()
        (volume,) = made.ledger.pods["db-0"].reservation.volumes
        assert volume.encryption == Encryption(SECRET, new=False)
        spec = world.target.pod("db")
        assert "still opens the volumes of db-0" in why_secret_unproven(made.ledger, spec)
        made.ledger.keys = stage.scheduler.view.shortage.keys
        assert not why_secret_unproven(made.ledger, spec)


def test_a_move_to_a_named_host_tries_it_at_once_after_its_disk_is_mended(operator, tmp_path):
    with operator.stage(tmp_path) as stage:
        install(stage, True)
        other = next(agent for agent in stage.world.agents if agent is not stage.agent())
        other.can_encrypt = False
        stage.world.order("pod move", "db-0", to=other.hostname)
        stage.until(lambda: ConditionCode.MOVE_FAILED in stage.codes())
        other.can_encrypt = True
        stage.world.order("pod move", "db-0", to=other.hostname)
        stage.until(lambda: stage.agent() is other, seconds=120.0)


def two_volumes(second):
    """The first is plain. `second` is the encryption of the other one; None for no such volume."""
    both = {"a": {"path": "data", "type": "ROOT", "size": 100}}
    if second is not None:
        both["b"] = {"path": "more", "type": "ROOT", "size": 100, "encryption": second}
    return {"pod": {"count": 1}, "task": {"volume": None, "volumes": both}}


def begin(stage, **keys):
    stage.keyring = (places := Places(random.Random(0))).keyring
    stage.begin(definition(**keys), 5, part.Encryption(places), Moves())
    stage.world.clock.run_until(60.0, lambda: stage.scheduler.view.pods)
    return stage.agent()


def test_an_instance_that_never_started_leaves_and_only_what_is_known_empty_goes(stage):
    first = begin(stage, **two_volumes(True))
    first.can_encrypt, first.fails_once = False, True
    stage.until(lambda: not stage.codes())
    assert not first.fails_once
    assert stage.agent() is not first
    assert len(first.volumes) == 2
    assert not stage.scheduler.view.destroy_intents


def test_an_instance_that_has_run_stays_although_an_added_volume_cannot_be_encrypted(stage):
    first = begin(stage, **two_volumes(None))
    first.can_encrypt = False
    stage.until(lambda: not stage.codes())
    volume = stage.volume()
    stage.update(**two_volumes(True))
    stage.until(lambda: "cannot_encrypt" in stage.world.seen)
    stage.wait(60.0)
    assert (stage.agent(), stage.volume()) == (first, volume)


def moved(stage):
    """Return the places of keys, and the volume that the instance has left."""
    places, former = install(stage, True), stage.volume()
    stage.world.order("pod move", "db-0")
    stage.until(lambda: stage.volume() != former and not stage.codes())
    return places, former


@pytest.mark.parametrize("is_quarantined", [False, True])
def test_a_key_goes_although_the_scheduler_dies_after_the_destroy(stage, is_quarantined):
    places, former = moved(stage)
    world = stage.world
    if is_quarantined:
        world.order("volumes forget", former)
        stage.wait(5.0)
        stage.restart()
        stage.until(lambda: former in stage.scheduler.view.quarantined)
    world.order("volumes destroy", former)

    def is_gone():
        return not any(former in agent.volumes for agent in world.agents)

    world.clock.run_until(world.clock.now + 60.0, is_gone)
    assert is_gone()
    assert former in places.folder.files
    stage.restart()
    stage.until(lambda: f"keys/{former}" not in world.records.raw)
    assert list(places.folder.files) == [stage.volume()]


def test_a_key_stays_if_its_volume_was_never_offered_for_its_destruction(stage):
    places, former = moved(stage)
    next(agent for agent in stage.world.agents if former in agent.volumes).power_off()
    stage.wait(100.0)
    stage.world.order("volumes destroy", former)
    stage.wait(5.0)
    stage.restart()
    stage.world.order("volumes forget", former)
    stage.wait(100.0)
    assert not stage.scheduler.view.retired
    assert places.folder.files[former].sealed


def test_a_task_restarts_while_the_folder_hangs(stage):
    places = install(stage, True)
    places.rounds.hang, failed = True, stage.task()
    stage.until(lambda: ConditionCode.VOLUME_KEYS_NOT_COPIED in stage.codes())
    assert "/keys/sim does not answer" in stage.conditions()[0].text
    stage.agent().end_task(failed, "TASK_FAILED")
    stage.restart()
    stage.until(lambda: any(t.available for t in stage.scheduler.view.pods["db-0"].tasks))
    assert stage.task().id != failed.id
    places.rounds.go_on()
    stage.until(lambda: not stage.codes())


def test_nothing_says_that_data_is_kept_when_older_records_have_a_shredded_volume(stage):
    install(stage, True)
    world, former, source = stage.world, stage.volume(), stage.agent()
    older = dict(world.records.raw)
    world.order("pod move", "db-0")
    stage.until(lambda: stage.volume() != former and not stage.codes())
    for agent in (source, stage.agent()):
        agent.power_off()
    world.keys.shred(former)
    stage.until(lambda: world.keys.shredded)
    stage.scheduler.die()
    world.records.raw.clear()
    world.records.raw.update(older)
    stage.until(lambda: ConditionCode.VOLUME_KEY_MISSING in stage.codes())
    stage.wait(150.0)
    found = [each for each in stage.conditions() if each.instances]
    assert len(found) > 1
    for each in found:
        assert "is lost: its key was shredded" in each.data
        assert "is kept" not in each.text
