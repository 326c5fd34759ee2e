"""What 0.11.0 has stored for replicated volumes is read, and its drivers read what is written now.

That release wrote the file on a simulated cluster: node-0 has returned to a snapshot, and node-1
was replaced and has failed over. The former volume of node-1 was forgotten.
"""

import json
from dataclasses import fields
from pathlib import Path

import pytest

from holdfast.agent.ceph.rules.attachment import Attachment, attachment_of
from holdfast.agent.ceph.rules.claim import decode
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.replicated import (
    REPLICATED_FOLDER,
    REPLICATED_VOLUME_CODEC,
    volume_to_json,
)
from holdfast.state.memory import MemoryStore
from holdfast_executor.contract.replicated import mounted_epochs
from tests import releases
from tests.simulation.parts.replicated.storage import Image
from tests.unit.core.replicated.test_instances import Stored, read

RELEASED = json.loads((Path(releases.__file__).parent / "replicated-0.11.0.json").read_text())
VOLUMES = {p: each for p, each in RELEASED["records"].items() if REPLICATED_FOLDER in p}


def test_claims_have_the_same_bytes():
    """An installed driver refuses a claim with a key more or less."""
    assert len(RELEASED["claims"]) == 4
    for text in RELEASED["claims"].values():
        assert decode(text.encode()).encode().decode() == text


def test_launches_have_the_same_options():
    """An installed driver refuses an option that it does not know. It is to refuse `encrypted`."""
    assert len(RELEASED["launches"]) > 4
    for name, options in RELEASED["launches"].items():
        attachment = attachment_of(name, options)
        assert (attachment.name, attachment.options()) == (name, options)
    known = {"volume_id", "epoch", "encrypted", *RELEASED["options"]}
    assert {each.name for each in fields(Attachment)} | {"format"} == known


def test_volumes_have_the_same_records():
    assert len(VOLUMES) == 4
    for record in VOLUMES.values():
        assert (
            json.loads(json.dumps(volume_to_json(REPLICATED_VOLUME_CODEC.from_json(record))))
            == record
        )


@pytest.mark.parametrize("name", ["node-0", "node-1"])
def test_an_instance_continues_on_its_volume(name):
    world = Stored(read(), 4)
    world.store, world.now = MemoryStore(), RELEASED["at"]
    world.store.commit(list(RELEASED["records"].items()))
    for image, text in RELEASED["claims"].items():
        world.cluster.claims[image] = text.encode(), 1
        world.cluster.images[image] = Image(image, decode(text.encode()).image_id, 512)
    world.start(read())
    ((id_, epoch),) = mounted_epochs(world.pod(name).executor).items()
    world.step()
    assert world.order(CommandVerb.POD_FAILOVER, name, force=True) == 200
    world.until(lambda: mounted_epochs(world.pod(name).executor or {}).get(id_, 0) > epoch)
    assert world.cluster.images.keys() == RELEASED["claims"].keys()
    assert world.pod(name).replicated_volume_ids == (id_,)
