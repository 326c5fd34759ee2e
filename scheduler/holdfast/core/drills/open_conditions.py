"""Tells which conditions keep a drill from beginning or ending, and which ones it has caused."""

from holdfast.core.conditions.codes import INFO, Code
from holdfast.core.conditions.condition import About, Condition
from holdfast.core.conditions.scheduler import of_scheduler
from holdfast.core.conditions.summary import in_order, of_service
from holdfast.core.conditions.vitals import UNKNOWN
from holdfast.core.records.drills import DrillRun
from holdfast.core.view import View
from holdfast.service.model import Fault

OF_DRILLS = (Code.DRILL_RUNNING, Code.DRILL_FAILED, Code.DRILL_LOST_WRITES, Code.DRILL_LATE)

_OF_THE_SCHEDULER = {
    Fault.LOSE_MASTER: (Code.MESOS_DISCONNECTED,),
    Fault.LOSE_ZOOKEEPER: (Code.MESOS_DISCONNECTED, Code.ZOOKEEPER_LOST),
}
_OF_ALL = (About.SERVICE, About.POD, About.ENDPOINT)
_NEVER = (
    Code.INTERNAL_ERROR,
    Code.SECRET_MISSING,
    Code.RUNTIME_MISSING,
    Code.RECORDS_OUTDATED,
    Code.TASKS_UNCONFIRMED,
)
"""These are due to no drill unless they name its instances. Each new scheduler has the last one."""


def open_conditions(view: View) -> list[Condition]:
    """Return all that is wrong or changing, the worst first. A measurement that is only awaited is
    neither."""
    found = [*of_scheduler([view], view.connected, UNKNOWN), *of_service(view)]
    others = (each for each in found if each.code not in OF_DRILLS)
    return in_order(each for each in others if each.severity > INFO or each.code.severity is INFO)


def belongs(found: Condition, run: DrillRun) -> bool:
    """Return whether a condition of the drill's service, or of the scheduler, is due to it."""
    about, name, _ = found.subject
    if found.is_of_scheduler:
        return found.code in _OF_THE_SCHEDULER.get(run.spec.fault, ())
    if found.code in OF_DRILLS:  # the verdict on a drill is real
        return False
    if found.instances and about is not About.ENDPOINT:
        return set(found.instances) <= set(run.instances)
    if about is About.AGENT:
        return name in run.hosts
    return about in _OF_ALL and bool(run.targets) and found.code not in _NEVER
