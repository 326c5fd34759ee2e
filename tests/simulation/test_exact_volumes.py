"""A volume with an exact name goes to another instance only when its writer has stopped."""

from dataclasses import replace

import pytest

from holdfast.core.records import external_writers
from holdfast.service.model import ExternalVolumeSpec
from tests.simulation.test_external_volumes import DB, Storage

pytestmark = pytest.mark.slow

NUMBERED = ExternalVolumeSpec("disk", "plain", "disk", "v")
EXACT = replace(NUMBERED, volume_name="v_1", exact=True)
TWO = replace(DB, count=2, external_volumes=(NUMBERED,), replacement=None)
HEIR = replace(TWO, type="heir", count=1, external_volumes=(EXACT,))


def handed_over():
    cluster = Storage(TWO).deployed()
    cluster.old = cluster.agent_of("db-1-node")
    cluster.cut().change(HEIR, replace(TWO, count=1))
    return cluster


def test_a_replacement_waits_for_the_unreachable_instance():
    cluster = Storage(replace(DB, external_volumes=(EXACT,))).cut()
    cluster.waits()
    cluster.goes_on()


def test_it_waits_for_an_unreachable_instance_with_another_index():
    cluster = handed_over()
    cluster.waits(name="heir-0", launches=0)
    cluster.goes_on(name="heir-0")


def test_the_planted_bug_of_looking_at_one_index_is_found(monkeypatch):
    monkeypatch.setattr(external_writers, "_has_full_names", lambda _: False)
    with pytest.raises(AssertionError, match="both write to the external volume plain/v_1"):
        handed_over().waits(name="heir-0", launches=0)
