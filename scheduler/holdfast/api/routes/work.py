"""The route that shows the progress of long work."""

from typing import Annotated, TypedDict

from fastapi import Response

from holdfast.api.answers import Example, as_json, documented, new_router, ok
from holdfast.api.context import Current
from holdfast.api.routes.endpoints import OwnAnswer
from holdfast.core.progress.summary import all_work
from holdfast.core.view import View

router = new_router("plans")


class WorkBody(TypedDict):
    """`kind` is `backup`, `test-restore`, `restore`, `repository-check`, `deployment`, `recovery`,
    `decommission`, `uninstall`, `plan`, `adoption` or `move`. `name` is that of the backup, the
    plan, or the instance that moves; a move has the `plan` "". `instance` is null for a whole plan.
    `unit` is `bytes` or `steps`, and `rate` is units per second. The `total` of a backup is
    `estimated`: it is the length of the last one. `stalled_seconds` is set when no byte has moved
    for a minute. What is not known is null. `text` says all this in one line.
    """

    kind: Annotated[str, Example("backup")]
    name: Annotated[str, Example("nightly")]
    plan: Annotated[str, Example("backup-nightly")]
    instance: Annotated[str | None, Example("hello-0")]
    since: Annotated[float, Example(1700000000.0)]
    done: Annotated[int, Example(1200000000)]
    total: Annotated[int | None, Example(4000000000)]
    estimated: Annotated[bool, Example(True)]
    unit: Annotated[str, Example("bytes")]
    rate: Annotated[float | None, Example(40000000.0)]
    seconds_left: Annotated[float | None, Example(70.0)]
    stalled_seconds: Annotated[float | None, Example(90.0)]
    text: Annotated[str, Example("backup nightly of hello-0: 1.2 GB of an estimated 4.0 GB")]


class WorkListBody(TypedDict):
    work: list[WorkBody]


@router.get("/work", responses=documented(ok(WorkListBody), 400))
async def list_work(context: Current, own: OwnAnswer) -> Response:
    """List the backups, restores, plans and moves that are under way, with rate and time left."""
    return own or as_json({"work": work_in_progress(context.view)})


def work_in_progress(view: View) -> list[WorkBody]:
    """Return the long work that is under way."""
    return [
        {
            "kind": each.kind,
            "name": each.name,
            "plan": each.plan,
            "instance": each.instance,
            "since": each.since,
            "done": each.done,
            "total": each.total,
            "estimated": each.estimated,
            "unit": each.unit.value,
            "rate": each.rate,
            "seconds_left": each.seconds_left,
            "stalled_seconds": each.stalled_seconds,
            "text": each.text,
        }
        for each in all_work(view)
    ]
