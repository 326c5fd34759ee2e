"""Keeps the latest revisions of a service, so that an operator can see and undo changes.

A *revision* is one numbered change of the service's definition. It stores a *recipe* in compressed
form: the definition, with the svc.yml and the variables that it was made from. A rollback applies
the recipe of an earlier revision again. The history is limited in length and in bytes, because it
is stored in ZooKeeper.
"""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.effects import Write
from holdfast.core.records.load import Stored, read_folder
from holdfast.core.records.revisions import REVISION_CODEC, REVISIONS_FOLDER, Revision
from holdfast.service.recipe import Recipe, Undone, pack, unpack, unpack_undone
from holdfast.service.settings.present import PresentSettings

MOST_REVISIONS = 20
"""How many revisions are kept."""

MOST_BYTES = 1_000_000
"""The limit for all recipes together. One recipe may take half, so the previous revision always
stays. A larger recipe is not stored."""

CAUSE_INSTALL = "install"
"""The cause of the first revision of a new service."""

CAUSE_UPDATE = "update"
"""The cause of a revision that an operator's command has made."""

CAUSE_SCHEDULER_START = "scheduler start"
"""The cause of a revision that a scheduler has made by starting with a changed svc.yml."""

CAUSE_FOUND_RUNNING = "found running"
"""The cause of a definition that was found without a revision. An earlier release, or a rebuild of
lost records, has stored it at an unknown time."""

_TIME_OF_NEXT_WRITE = 0.0
"""A placeholder in `Revision.at`, which `take_writes` replaces with the current time."""


class RevisionHistory:
    """The revisions of one service."""

    def __init__(self, stored: Stored) -> None:
        """Read the revisions from the service's records. Raise BadRecord if one is damaged."""
        loaded = read_folder(stored, REVISIONS_FOLDER, REVISION_CODEC.from_json).values()
        self.revisions = tuple(sorted(loaded, key=lambda revision: revision.number))
        """The revisions, the oldest first. The latest one has the current definition."""
        self._written = self.revisions
        """The revisions as they are in ZooKeeper."""
        self.undone: Undone | None = None
        """The values that the latest revision has set back by accident, because a scheduler was
        started with an outdated file. Operators are warned of them. None if there are none."""
        if self.revisions and self.revisions[-1].cause == CAUSE_SCHEDULER_START:
            self.undone = unpack_undone(self.revisions[-1].recipe)

    def ends_with(self, config_id: str) -> bool:
        """Return whether the latest revision has the definition with that id."""
        return bool(self.revisions) and self.revisions[-1].config == config_id

    def settings_of(self, config_id: str) -> PresentSettings | None:
        """Return the variables of the latest revision, if it has that definition and a recipe."""
        if not self.ends_with(config_id):
            return None
        recipe = unpack(self.revisions[-1].recipe)
        return recipe.settings() if recipe is not None else None

    def add(self, config_id: str, recipe: Recipe, cause: str, by: str | None = None) -> None:
        """Add a revision. `by` is the operator or the scheduler that has made the change.

        Without `by`, the change was only found afterwards, and the revision gets no time.
        """
        number = self.revisions[-1].number + 1 if self.revisions else 1
        time = None if by is None else _TIME_OF_NEXT_WRITE
        self.revisions += (Revision(number, time, by or "", cause, config_id, recipe=""),)
        self.set_latest_recipe(recipe)

    def set_latest_recipe(self, recipe: Recipe) -> None:
        """Give the latest revision this recipe, and drop the oldest revisions beyond the limits.

        Apart from `add`, this is for a newer file that results in the same definition.
        """
        packed = pack(recipe)
        if len(packed) > MOST_BYTES // 2:
            packed = ""
        self.undone = recipe.undone
        latest = replace(self.revisions[-1], recipe=packed)
        kept = (*self.revisions[-MOST_REVISIONS:-1], latest)
        while sum(len(revision.recipe) for revision in kept) > MOST_BYTES:
            kept = kept[1:]
        self.revisions = kept

    def take_writes(self, now: float) -> Iterator[Write]:
        """Yield the writes and deletions that bring ZooKeeper up to date. Each is yielded once."""
        if self.revisions is self._written:
            return
        previous = {revision.number: revision for revision in self._written}
        self.revisions = tuple(
            replace(revision, at=now) if revision.at == _TIME_OF_NEXT_WRITE else revision
            for revision in self.revisions
        )
        self._written = self.revisions
        for revision in self.revisions:
            if previous.pop(revision.number, None) != revision:
                yield Write(
                    f"{REVISIONS_FOLDER}{revision.number}", REVISION_CODEC.to_json(revision)
                )
        for dropped_number in previous:
            yield Write(f"{REVISIONS_FOLDER}{dropped_number}", None)
