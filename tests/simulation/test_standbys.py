"""A new leader takes its records for current only if they are: stories, bugs and seeds."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from holdfast.core.framework import scheduler
from holdfast.core.records.handover import why_records_unproven
from holdfast.core.records.unrecorded import UnrecordedSearch
from holdfast.state.seal import Handover
from tests.sampling import sample
from tests.simulation.standbys import Story, play, story_of

Bug = Callable[[pytest.MonkeyPatch], None]

OUTDATED: Story = [(40.0, "copy"), (1.0, "pod_replace")]
FOUND: Story = [*OUTDATED, (30.0, "restore_records"), (0.0, "kill")]
"""The next leader begins with outdated records, and without a proof."""


def judges(changed: Callable[[Handover], Handover]) -> Bug:
    """Return a bug that makes the evidence fit."""

    def lenient(handover: Handover) -> str | None:
        return why_records_unproven(changed(handover) if handover.seal else handover)

    return lambda patch: patch.setattr(scheduler, "why_records_unproven", lenient)


ignores_the_digest = judges(lambda h: replace(h, seal=replace(h.seal, records=h.found.records)))
ignores_the_version = judges(lambda h: replace(h, seal=replace(h.seal, version=h.found.version)))
ignores_the_connection = judges(lambda h: replace(h, asked=0))


def confirms_unchecked(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(
        UnrecordedSearch, "can_confirm_records", property(lambda self: not self._found_unrecorded)
    )


def confirms_what_it_found(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(
        UnrecordedSearch,
        "can_confirm_records",
        property(lambda self: self._reconciliation_complete and self._subscription_offers_seen),
    )


def overlooks_volumes(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(UnrecordedSearch, "on_unrecorded_reservation", lambda self: None)


def needs_no_seal(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(
        scheduler, "why_records_unproven", lambda h: why_records_unproven(replace(h, seal=h.found))
    )


STORIES: dict[str, tuple[Story, Bug]] = {
    "records copied by hand": (FOUND, ignores_the_digest),
    "a leader that writes after that": (
        [*OUTDATED, (30.0, "restore_records"), (0.0, "reconnect"), (5.0, "kill")],
        ignores_the_digest,
    ),
    "all nodes copied by hand": (
        [*OUTDATED, (30.0, "restore_all_nodes"), (0.0, "kill")],
        ignores_the_version,
    ),
    "a snapshot": ([*OUTDATED, (30.0, "restore_snapshot"), (5.0, "kill")], ignores_the_connection),
    "a snapshot that is restored online": (
        [*OUTDATED, (30.0, "restore_online"), (0.0, "kill")],
        judges(lambda h: replace(h, seen=0)),
    ),
    "a leader that dies in its first second": (
        [*FOUND, (0.1, "lose_calls"), (1.0, "kill")],
        confirms_unchecked,
    ),
    "a leader that has found a task": ([*FOUND, (20.0, "kill")], confirms_what_it_found),
    "a leader that has found a volume": (
        [*FOUND, (0.0, "end_tasks"), (20.0, "kill")],
        overlooks_volumes,
    ),
    "an earlier release": (
        [*OUTDATED, (30.0, "restore_records"), (0.0, "earlier_release"), (20.0, "kill")],
        needs_no_seal,
    ),
}


@pytest.mark.parametrize("name", sample(STORIES))
def test_outdated_records_are_not_taken_for_current(
    monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    story, bug = STORIES[name]
    assert play(0, story).proofs == 0
    bug(monkeypatch)
    assert play(0, story).wrong


def test_each_standby_has_a_proof_while_nothing_goes_back() -> None:
    story = [*OUTDATED, (30.0, "kill"), (10.0, "reconnect"), (10.0, "kill"), (10.0, "kill")]
    world = play(0, story)
    assert (world.proofs, world.wrong, world.judge.violations) == (3, [], [])


@pytest.mark.parametrize("seed", sample([*range(8), 49]))
def test_seeds(seed: int) -> None:
    world = play(seed, story_of(seed))
    assert world.proofs
    assert not world.wrong, "\n".join(world.trace[-60:])
