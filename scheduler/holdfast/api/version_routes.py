"""Route for the versions of the scheduler and of the executors that run."""

from collections import Counter
from collections.abc import Iterable

from fastapi import APIRouter, Response
from typing_extensions import TypedDict  # pydantic needs this one before Python 3.12

from holdfast import __version__
from holdfast.api.answers import as_json, ok
from holdfast.api.source import Views
from holdfast.core.launch.executor_release import running_releases
from holdfast.core.view import View
from holdfast.releases import FORMAT
from holdfast.service.instance_names import type_and_index
from holdfast_executor.contract.features import FEATURES


class OlderExecutorBody(TypedDict):
    """A pod instance whose executor is older than the scheduler, and the features that it lacks."""

    service: str
    pod: str
    version: str
    lacks: list[str]


class VersionBody(TypedDict):
    """`format` is the latest format of records and backups that the scheduler reads. `executors`
    counts the running executors by version. `older` get a new one when they are restarted.
    """

    scheduler: str
    format: int
    executors: dict[str, int]
    older: list[OlderExecutorBody]


_EXAMPLE: VersionBody = {
    "scheduler": "0.3.0",
    "format": 3,
    "executors": {"0.2.0": 1, "0.3.0": 2},
    "older": [{"service": "hello-world", "pod": "hello-0", "version": "0.2.0", "lacks": []}],
}


def add_version(router: APIRouter, views: Views) -> None:
    @router.get("/version", tags=["monitoring"], responses={200: ok(VersionBody, example=_EXAMPLE)})
    async def show_version() -> Response:
        """Show the versions of the scheduler and of the running executors."""
        return as_json(version_body(views().values()))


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
