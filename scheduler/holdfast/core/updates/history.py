"""Keeps the last revisions of a service, so that an operator can see and undo changes."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.effects import Write
from holdfast.core.records.load import Stored, read_folder
from holdfast.core.records.revisions import REVISION, REVISIONS, Revision
from holdfast.service.recipe import Recipe, Undone, pack, unpack, unpack_undone
from holdfast.service.settings.present import PresentSettings

MOST_REVISIONS = 20
MOST_BYTES = 1_000_000
"""For all revisions of a service. One may take half, so the previous revision always stays."""

INSTALL, UPDATE, START = "install", "update", "scheduler start"
FOUND = "found running"
"""The cause of a definition that an earlier release or a rebuild has stored, at an unknown time."""


class History:
    """The `revisions`, the oldest first. The last one has the target."""

    def __init__(self, stored: Stored) -> None:
        """Raises BadRecord."""
        found = read_folder(stored, REVISIONS, REVISION.from_json).values()
        self.revisions = self._written = tuple(sorted(found, key=lambda each: each.number))
        last = self.revisions[-1] if self.revisions else None
        self.undone: Undone | None = None
        """The old values that the last revision has brought back."""
        if last is not None and last.cause == START:
            self.undone = unpack_undone(last.recipe)

    def ends_with(self, config: str) -> bool:
        return bool(self.revisions) and self.revisions[-1].config == config

    def settings_of(self, config: str) -> PresentSettings | None:
        """Return the settings of the last revision, if it has that configuration."""
        recipe = unpack(self.revisions[-1].recipe) if self.ends_with(config) else None
        return recipe.settings() if recipe else None

    def add(self, config: str, recipe: Recipe, cause: str, by: str | None = None) -> None:
        """Add a revision. If it is known `by` whom, it gets the time at which it is stored."""
        number = self.revisions[-1].number + 1 if self.revisions else 1
        at = None if by is None else 0.0
        self.revisions += (Revision(number, at, by or "", cause, config, ""),)
        self.amend(recipe)

    def amend(self, recipe: Recipe) -> None:
        """Give the last revision this recipe, such as a newer file with the same definition."""
        text, self.undone = pack(recipe), recipe.undone
        last = replace(self.revisions[-1], recipe=text if len(text) <= MOST_BYTES // 2 else "")
        kept = (*self.revisions[-MOST_REVISIONS:-1], last)
        while sum(len(each.recipe) for each in kept) > MOST_BYTES:
            kept = kept[1:]
        self.revisions = kept

    def writes(self, now: float) -> Iterator[Write]:
        """Yield what is to be stored."""
        if self.revisions is self._written:
            return
        before = {each.number: each for each in self._written}
        self.revisions = self._written = tuple(
            replace(each, at=now) if each.at == 0.0 else each for each in self.revisions
        )
        for each in self.revisions:
            if before.pop(each.number, None) != each:
                yield Write(f"{REVISIONS}{each.number}", REVISION.to_json(each))
        for number in before:
            yield Write(f"{REVISIONS}{number}", None)
