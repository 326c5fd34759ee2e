"""Routes that show the revisions of the service, what they changed, and its svc.yml."""

from functools import lru_cache
from itertools import pairwise
from typing import Annotated, TypedDict

from fastapi import HTTPException, Query, Response

from holdfast.api.answers import Example, as_json, documented, new_router, ok
from holdfast.api.context import Context, Current
from holdfast.api.routes.configurations import CONFIGURATION
from holdfast.api.routes.known_settings import shown_to_caller
from holdfast.api.server.parameters import between
from holdfast.core.updates.history import MOST_REVISIONS
from holdfast.core.view import View
from holdfast.service.changed_values import STEPS, Change, changed_values
from holdfast.service.hosted import Hosted
from holdfast.service.recipe import Recipe, unpack

router = new_router("configurations")

CHANGES = Example([{"path": "node.server.memory", "old": "512", "new": "600", "diff": []}])
_NUMBER = between(1, 10**9)
Old = Annotated[int | None, _NUMBER, Query(description="A revision; default: the current one.")]
New = Annotated[
    int | None, _NUMBER, Query(description="The revision to compare it with; same default.")
]


class RevisionBody(TypedDict):
    """`at` is null if the time is unknown, and `changes` if the revision before is not kept."""

    revision: Annotated[int, Example(2)]
    at: Annotated[float | None, Example(1790000000.0)]
    by: Annotated[str, Example("admin")]
    cause: Annotated[str, Example("update")]
    configuration: Annotated[str, Example(CONFIGURATION)]
    changes: Annotated[list[Change] | None, CHANGES]


class HistoryBody(TypedDict):
    """The oldest revision is first, and the current one last."""

    service: Annotated[str, Example("db")]
    revisions: list[RevisionBody]


class DiffBody(TypedDict):
    changes: Annotated[list[Change], CHANGES]


class SourceBody(TypedDict):
    service: Annotated[str, Example("db")]
    yaml: Annotated[str, Example("name: db\npods: ...")]


@router.get("/definitions/history", responses={200: ok(HistoryBody)})
async def show_history(context: Current) -> Response:
    """List the last revisions: who changed what, and when. Secret values are hidden."""
    return as_json(await context.computed(lambda: _history(context.view), context.comparer))


@router.get("/definitions/diff", responses=documented(ok(DiffBody), 400, 404, 409))
async def show_diff(context: Current, old: Old = None, new: New = None) -> Response:
    """Show the values that differ between two revisions. Secret values are hidden."""
    recipes = (recipe_of(context.view, number) for number in (old, new))
    changes = await context.computed(lambda: changed_values(*recipes), context.comparer)
    return as_json({"changes": changes})


@router.get("/definitions/source", responses=documented(ok(SourceBody), 409))
async def show_source(context: Current) -> Response:
    """Show the svc.yml of the service. The role `read-only` gets no values that look secret."""
    shown = await context.computed(
        lambda: shown_to_caller(running_source(context)), context.comparer
    )
    return as_json({"service": context.view.service.name, "yaml": shown.yaml})


def _history(view: View) -> HistoryBody:
    changes = {b.number: _between(a.recipe, b.recipe) for a, b in pairwise(view.revisions)}
    revisions = (
        RevisionBody(
            revision=each.number,
            at=each.at,
            by=each.by,
            cause=each.cause,
            configuration=each.config,
            changes=changes.get(each.number),
        )
        for each in view.revisions
    )
    return {"service": view.service.name, "revisions": list(revisions)}


@lru_cache(maxsize=64)
def _between(earlier: str, later: str) -> list[Change] | None:
    old, new = unpack(earlier), unpack(later)
    return changed_values(old, new, steps=STEPS // MOST_REVISIONS) if old and new else None


def recipe_of(view: View, number: int | None = None) -> Recipe:
    """Return what a revision has, by default the current one. Raises HTTPException."""
    packed = {each.number: each.recipe for each in view.revisions}
    if number is None:
        return unpack(packed[max(packed)] if packed else "") or Recipe(view.service)
    if number not in packed:
        kept = ", ".join(map(str, packed))
        raise HTTPException(404, f"{view.service.name} has no revision {number}. It has: {kept}.")
    if (recipe := unpack(packed[number])) is None:
        raise HTTPException(
            409,
            f"Revision {number} was too large to keep, is damaged, or needs a later release. To"
            " return to it, give its file to `holdfast update start`.",
        )
    return recipe


def running_source(context: Context) -> Hosted:
    """Return the svc.yml of the service with its variables and files. Raises HTTPException."""
    name = context.view.service.name
    hosted = context.source.view.hosted[name] if context.many else recipe_of(context.view).hosted
    if not hosted.yaml:
        raise HTTPException(
            409,
            f"The scheduler does not have the svc.yml of {name}: releases before 0.17.0 did not"
            " store it. Give the file or the name of the ready-made service once: `holdfast"
            " update start SVC_YML -o SETTING=VALUE`.",
        )
    return hosted
