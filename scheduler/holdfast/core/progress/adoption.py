"""Describes a running adoption, for the list of a service's long work (`summary.py`).

In an *adoption*, Holdfast takes over the running instances of dcos-commons or Marathon in place.
"""

from holdfast.core.adoption.status import adoption_summary, instance_adoption_states
from holdfast.core.progress.work_item import WorkItem
from holdfast.core.view import View


def adoption_under_way(view: View) -> list[WorkItem]:
    """Return a list with one item for the adoption, which counts the finished instances.

    The list is empty if there is no adoption, or if it waits for an operator's next command.
    """
    if view.adoption is None:
        return []
    state_text, next_command = adoption_summary(view)
    if next_command:
        return []
    instances = list(instance_adoption_states(view))
    item = WorkItem(
        kind="adoption",
        name="adoption",
        plan="",
        instance=None,
        since=view.adoption.since,
        text=f"adoption: {state_text}",
        done=sum(instance.done for instance in instances),
        total=len(instances),
    )
    return [item]
