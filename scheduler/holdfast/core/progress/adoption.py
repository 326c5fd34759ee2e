"""Describes an adoption from dcos-commons or Marathon that is under way."""

from holdfast.core.adoption.status import progress, summary
from holdfast.core.progress.item import WorkItem
from holdfast.core.view import View


def adoption_under_way(view: View) -> list[WorkItem]:
    """Return an item for the adoption, unless there is none or it waits for an operator."""
    if view.adoption is None:
        return []
    state, next_command = summary(view)
    if next_command:
        return []
    done, text = [each.done for each in progress(view)], f"adoption: {state}"
    since = view.adoption.since
    return [
        WorkItem("adoption", "adoption", "", None, since, text, done=sum(done), total=len(done))
    ]
