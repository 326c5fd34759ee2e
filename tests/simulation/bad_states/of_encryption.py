"""Bad states of encrypted volumes."""

import random
from functools import partial

from holdfast.core.conditions.codes import ConditionCode
from tests.simulation.bad_states.stage import definition
from tests.simulation.bad_states.state import Table
from tests.simulation.parts.encryption.part import Encryption
from tests.simulation.parts.encryption.places import SECRET, VALUE, Places
from tests.simulation.parts.moves.part import Moves

STATES = Table()


def _keys(encryption):
    volume = {"path": "data", "type": "ROOT", "size": 100, "encryption": encryption}
    return {"pod": {"count": 1}, "task": {"volume": volume}}


def install(stage, encryption):
    places = Places(random.Random(0))
    stage.keyring = places.keyring
    stage.begin(definition(**_keys(encryption)), 5, Encryption(places), Moves())
    stage.until(lambda: not stage.codes())
    return places


@STATES.row(ConditionCode.VOLUME_KEY_MISSING)
def the_secret_of_a_volume_is_changed(stage):
    places = install(stage, {"secret": SECRET})
    places.value = VALUE[::-1]
    return partial(setattr, places, "value", VALUE)


@STATES.row(ConditionCode.VOLUME_KEYS_NOT_COPIED)
def the_folder_of_keys_is_not_mounted(stage):
    places = install(stage, True)
    places.folder.away = True
    return partial(setattr, places.folder, "away", False)


@STATES.row(ConditionCode.ENCRYPTION_PENDING)
def encryption_is_asked_of_a_plain_volume(stage):
    install(stage, False)
    plain = stage.volume()
    stage.update(**_keys(True))

    def move_and_destroy():
        stage.world.order("pod move", "db-0", to=stage.agent().hostname)
        stage.until(lambda: stage.volume() != plain)
        command = f"holdfast volumes destroy {plain}"  # advised once it serves on the copy
        stage.until(lambda: [each.command for each in stage.conditions()] == [command])
        stage.type(f"{command} --yes-destroy {plain}")

    return move_and_destroy
