"""Lists all long work of a service."""

from holdfast.core.progress.adoption import adoption_under_way
from holdfast.core.progress.item import WorkItem
from holdfast.core.progress.moves import moves_under_way
from holdfast.core.progress.plans import plans_under_way
from holdfast.core.progress.transfers import transfers
from holdfast.core.view import View


def all_work(view: View) -> list[WorkItem]:
    """Return the plans under way, each followed by its tasks that move data; then the moves.

    A plan of one step is left out while such a task says more.
    """
    tasks, found = list(transfers(view)), []
    for plan in (*adoption_under_way(view), *plans_under_way(view)):
        own = [each for each in tasks if each.plan == plan.plan]
        found += own if own and plan.total == 1 else [plan, *own]
    listed = {each.plan for each in found}
    return found + [each for each in tasks if each.plan not in listed] + list(moves_under_way(view))
