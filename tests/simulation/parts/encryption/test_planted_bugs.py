"""The scheduler is broken on purpose, in one way at a time, and the judges must find it."""

from dataclasses import replace
from pathlib import Path

import pytest

from holdfast.core.disruption import gate
from holdfast.core.launch import task_data
from holdfast.core.moves import launch
from holdfast.core.tasks import encryption
from holdfast.core.volumes import shred
from holdfast.secrets.keyring import Keyring
from holdfast.secrets.sealing import unsealed
from tests.simulation.parts.encryption.stories import LOCKED_AND_LOST, MOVE, SHRED, story
from tests.simulation.parts.moves.stories import assert_is_found, one_in


def follows_the_definition(patch):
    """It leaves the keys out once svc.yml no longer asks for encryption."""
    keys = task_data.volume_keys

    def volume_keys(held, spec, *rest):
        return keys(held, spec, *rest) if any(each.encryption for each in spec.volumes) else ()

    patch.setattr(task_data, "volume_keys", volume_keys)


def copies_without_keys(patch):
    keys = launch.volume_keys
    patch.setattr(
        launch, "volume_keys", lambda held, spec, *rest: keys(held, spec, *rest) if spec else ()
    )


def takes_every_volume_for_new(patch):
    keys = task_data.volume_keys
    patch.setattr(
        task_data, "volume_keys", lambda *at: tuple(k._replace(new=True) for k in keys(*at))
    )


def does_not_store_keys(patch):
    take = Keyring.take
    patch.setattr(Keyring, "take", lambda self, effects: take(self, effects)[:0])


def shreds_a_volume_in_use(patch):
    patch.setattr(shred, "destroy_volume", lambda *arguments: "")


def takes_a_failed_removal_for_done(patch):
    note = Keyring._note_copy
    patch.setattr(Keyring, "_note_copy", lambda self, volume_id, why: note(self, volume_id, ""))


def replaces_what_waits_for_its_key(patch):
    patch.setattr(gate, "why_locked_out", lambda keys, pod: None)
    patch.setattr(gate, "why_launch_waits_for_key", lambda ledger, pod, spec: None)


def stores_no_proof(patch):
    patch.setattr(encryption, "_with_proof", lambda its, identifier, now: replace(its, new=False))


def keeps_the_former_seal(patch):
    def opened(self, volume_id, record):
        found = unsealed(record.sealed, volume_id, self._state_keys)
        return found and (found[0], self._state_keys[0])

    patch.setattr(Keyring, "_opened", opened)


WITH_POLICY = "pair by secret with a policy"

PLANTED = [
    (follows_the_definition, "PLAIN", "25:other_encryption:2,40:task_crash:0", "single"),
    (copies_without_keys, "PLAIN", MOVE, "single"),
    (takes_every_volume_for_new, "ANEW", "60:plain_folder:0", "single"),
    (does_not_store_keys, "KEY", MOVE, "single"),
    (shreds_a_volume_in_use, "KEY", "35:shred:3", "single"),
    (takes_a_failed_removal_for_done, "SHRED", f"88:folder_away:9999,{SHRED}", "single"),
    (
        replaces_what_waits_for_its_key,
        "WAITS",
        LOCKED_AND_LOST,
        WITH_POLICY,
        400.0,
    ),
    (stores_no_proof, "PROVEN", MOVE, "single"),
    (keeps_the_former_seal, "COPY", "30:other_state_key:0", "single"),
]
"""Each with the rule that it breaks, and the faults and the service that show that."""


@pytest.mark.parametrize("row", one_in(4, PLANTED), ids=lambda row: row[0].__name__)
def test_a_planted_bug_is_seen(row, monkeypatch):
    assert_is_found(monkeypatch, story, *row)


def test_the_page_lists_the_bugs():
    page = (Path(__file__).parents[2] / "faults-and-invariants.md").read_text()
    rows = [f"| `{plant.__name__}` | {rule} |" for plant, rule, *_ in PLANTED]
    assert "\n".join(rows) in page
