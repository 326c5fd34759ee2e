"""Query parameters that choose a part of a long list. Without them, an answer has all of it."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Annotated, Any, TypeVar

from fastapi import Depends, Query, Response

from holdfast.api.answers import as_json
from holdfast.api.server.parameters import between

T = TypeVar("T")

MOST_NOTES = 20
NUMBER = between(0, 1_000_000)

Limit = Annotated[
    int | None,
    NUMBER,
    Query(description="List only so many; those with a problem are chosen first."),
]
Offset = Annotated[int, NUMBER, Query(description="Skip so many of the list.")]
Match = Annotated[str, Query(description="List only what has this text in a name or its state.")]
Instances = Annotated[
    list[str] | None, Query(description="List only what is about this instance; can be repeated.")
]


@dataclass(frozen=True, slots=True)
class Page:
    """The part of a list that a request asks for."""

    limit: int | None = None
    offset: int = 0
    match: str = ""
    instances: frozenset[str] = frozenset()

    @property
    def is_whole(self) -> bool:
        return self == WHOLE

    @property
    def filters(self) -> bool:
        return bool(self.match or self.instances)

    def admits(self, instances: Iterable[str | None], *words: str | None) -> bool:
        """Return whether an item passes the filters. `match` is sought in all, in any case."""
        names, text = tuple(instances), self.match.lower()
        if self.instances and self.instances.isdisjoint(names):
            return False
        return not text or any(text in word.lower() for word in (*words, *names) if word)

    def of(self, admitted: Sequence[T]) -> Sequence[T]:
        """Return the items of this page."""
        return admitted[self.offset : None if self.limit is None else self.offset + self.limit]

    def first_by(self, rank: Callable[[T], Any], admitted: Sequence[T]) -> Sequence[T]:
        """Return the items of this page in their usual order. Low ranks are on the first pages."""
        if self.limit is None and not self.offset:
            return admitted
        ranked = sorted(range(len(admitted)), key=lambda number: rank(admitted[number]))
        return [admitted[number] for number in sorted(self.of(ranked))]

    def notes(self, notes: Sequence[str]) -> list[str]:
        """Return the notes beside the list. There may be one for each instance."""
        if self.limit is None or len(notes) <= MOST_NOTES:
            return list(notes)
        more = f"and {len(notes) - MOST_NOTES} more notes: `holdfast explain --all` lists all"
        return [*notes[:MOST_NOTES], more]


WHOLE = Page()


def with_total(response: Response, total: int) -> Response:
    """Add the number of all items that pass the filters."""
    response.headers["x-total-count"] = str(total)
    return response


def counted(body: object, total: int) -> Response:
    """Answer with a page as JSON, and with that number."""
    return with_total(as_json(body), total)


async def _page(
    limit: Limit = None, offset: Offset = 0, match: Match = "", instance: Instances = None
) -> Page:
    return Page(limit, offset, match, frozenset(instance or ()))


Paged = Annotated[Page, Depends(_page)]
