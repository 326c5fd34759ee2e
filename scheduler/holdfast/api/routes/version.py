"""Route for the versions of the scheduler and of the executors that run."""

from collections import Counter
from collections.abc import Iterable
from typing import Annotated, TypedDict

from fastapi import Response

from holdfast import __version__
from holdfast.api.answers import Example, documented, new_router, ok
from holdfast.api.context import Current
from holdfast.api.server.paging import (
    Limit,
    Offset,
    Page,
    counted,
)
from holdfast.core.launch.executor_release import running_releases
from holdfast.core.view import View
from holdfast.releases import FORMAT
from holdfast.service.instance_names import type_and_index
from holdfast_executor.contract.features import FEATURES

router = new_router("monitoring")


class OlderExecutorBody(TypedDict):
    """A pod instance whose executor is older than the scheduler, and the features that it lacks."""

    service: Annotated[str, Example("hello-world")]
    pod: Annotated[str, Example("hello-0")]
    version: Annotated[str, Example("0.2.0")]
    lacks: Annotated[list[str], Example([])]


class VersionBody(TypedDict):
    """`format` is the latest format of records and backups that the scheduler reads. `executors`
    counts the running executors by version. `older` get a new one when they are restarted.
    """

    scheduler: Annotated[str, Example("0.3.0")]
    format: Annotated[int, Example(3)]
    executors: Annotated[dict[str, int], Example({"0.2.0": 1, "0.3.0": 2})]
    older: list[OlderExecutorBody]


@router.get("/version", responses=documented(ok(VersionBody), 400))
async def show_version(context: Current, limit: Limit = None, offset: Offset = 0) -> Response:
    """Show the versions of the scheduler and of the running executors."""
    body = await context.computed(lambda: version_body(context.views.values()))
    return counted({**body, "older": Page(limit, offset).of(body["older"])}, len(body["older"]))


def version_body(views: Iterable[View]) -> VersionBody:
    """Return the versions for these services."""
    counts: Counter[str] = Counter()
    older: list[OlderExecutorBody] = []
    for view in views:
        releases = running_releases(view.pods)
        counts.update(release.version for release in releases.values())
        older += (
            {
                "service": view.service.name,
                "pod": name,
                "version": release.version,
                "lacks": release.lacks(FEATURES),
            }
            for name, release in releases.items()
            if release.is_older
        )
    older.sort(key=lambda each: (each["service"], *type_and_index(each["pod"])))
    executors = dict(sorted(counts.items()))
    return {"scheduler": __version__, "format": FORMAT, "executors": executors, "older": older}
