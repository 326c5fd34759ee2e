"""The scheduler is broken on purpose, in one way at a time, and the judges must find it."""

from dataclasses import replace
from pathlib import Path

import pytest

from holdfast.core.effects import DropKey
from holdfast.core.launch import task_data
from holdfast.core.launch.encryption import volume_keys
from holdfast.core.moves import launch
from holdfast.core.records.replicated import NO_REPLICAS
from holdfast.core.replicated import claim_corrections, encryption, runner, shredding, supply
from holdfast.core.tasks import encryption as proofs
from holdfast.core.volumes import shred
from tests.simulation.parts.encrypted_replicas.stories import COPY, NEW_KEY, story
from tests.simulation.parts.moves.stories import assert_is_found, one_in


def orders_a_plain_image(patch):
    patch.setattr(supply, "wanted_encryption", lambda ledger, name, wanted: None)


def local_keys(held, spec, known, executor):
    return volume_keys(held, spec, NO_REPLICAS, executor)


def mounts_without_keys(patch):
    patch.setattr(task_data, "volume_keys", local_keys)


def converts_without_keys(patch):
    patch.setattr(launch, "volume_keys", local_keys)


def takes_every_mount_for_new(patch):
    def keys(*at):
        local = local_keys(*at)
        return tuple(key if key in local else key._replace(new=True) for key in volume_keys(*at))

    patch.setattr(task_data, "volume_keys", keys)


def ignores_the_key_in_the_claim(patch):
    patch.setattr(claim_corrections, "encryption_in_claim", lambda id_, claim: None)


def drops_the_keys_of_clones_too(patch):
    def drop_key(ledger, id_):
        ledger.key_effects += [
            DropKey(each) for each in (id_, *ledger.keys.volumes_sharing_key(id_))
        ]

    patch.setattr(runner, "drop_key", drop_key)


def shreds_an_image_in_use(patch):
    patch.setattr(shredding, "refuse_in_use", lambda ledger, id_: None)
    patch.setattr(shred, "destroy_volume", lambda *arguments: "")


def overlooks_the_key_of_a_clone(patch):
    patch.setattr(shredding, "other_ids_to_shred", lambda ledger, id_: [])


def stores_no_proof_of_an_image(patch):
    patch.setattr(proofs, "_with_proof", lambda its, identifier, now: replace(its, new=False))


def forgets_the_origin_of_a_key(patch):
    """The copy of a snapshot gets a new key."""
    inherited = encryption._encryption_of_snapshot
    patch.setattr(
        encryption, "_encryption_of_snapshot", lambda *at: replace(inherited(*at), origin="")
    )


PLANTED = [
    (orders_a_plain_image, "PLAIN", "40:task_crash:0", "single"),
    (mounts_without_keys, "PLAIN", "40:task_crash:0", "single"),
    (converts_without_keys, "PLAIN", NEW_KEY, "converted replicated"),
    (takes_every_mount_for_new, "ANEW", "60:lost_folder:0", "single"),
    (ignores_the_key_in_the_claim, "REBUILD", "40:rebuild:1", "single"),
    (drops_the_keys_of_clones_too, "KEY", f"{COPY},90:destroy_volume:0", "single"),
    (shreds_an_image_in_use, "KEY", "40:shred:3", "single"),
    (overlooks_the_key_of_a_clone, "SHRED", f"{COPY},90:shred:0", "single"),
    (stores_no_proof_of_an_image, "PROVEN", "40:task_crash:0", "single"),
    (forgets_the_origin_of_a_key, "LIVENESS", COPY, "single"),
]
"""Each with the rule that it breaks, and the faults and the service that show that."""


@pytest.mark.parametrize("row", one_in(5, PLANTED), ids=lambda row: row[0].__name__)
def test_a_planted_bug_is_seen(row, monkeypatch):
    assert_is_found(monkeypatch, story, *row)


def test_the_page_lists_the_bugs():
    page = (Path(__file__).parents[2] / "faults-and-invariants.md").read_text()
    rows = [f"| `{plant.__name__}` | {rule} |" for plant, rule, *_ in PLANTED]
    assert "\n".join(rows) in page
