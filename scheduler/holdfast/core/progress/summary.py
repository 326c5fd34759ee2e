"""Lists all long work of a service, for `GET /work`: plans, backup tasks, moves, an adoption.

A *plan* is a sequence of steps, such as an update or a backup of all instances. A *move* takes an
instance with its data to another agent, and belongs to no plan. An *adoption* takes over instances
from dcos-commons or Marathon, and is listed like a plan.
"""

from holdfast.core.progress.adoption import adoption_under_way
from holdfast.core.progress.backup_tasks import backup_tasks_under_way
from holdfast.core.progress.moves import moves_under_way
from holdfast.core.progress.plans import plans_under_way
from holdfast.core.progress.work_item import WorkItem
from holdfast.core.view import View


def all_work(view: View) -> list[WorkItem]:
    """Return each running plan followed by its backup tasks, then other such tasks, then the moves.

    A plan with only one step is left out while its backup task runs, because the task says more.
    """
    task_items = list(backup_tasks_under_way(view))
    items: list[WorkItem] = []
    for plan_item in (*adoption_under_way(view), *plans_under_way(view)):
        tasks_of_plan = [task for task in task_items if task.plan == plan_item.plan]
        if not tasks_of_plan or plan_item.total != 1:
            items.append(plan_item)
        items += tasks_of_plan
    listed_plans = {item.plan for item in items}
    items += [task for task in task_items if task.plan not in listed_plans]
    items += moves_under_way(view)
    return items
