"""Reports the hosts that offer a reservation which is recorded on another host.

Such a reservation is a "duplicate". The offering host is a clone of the recorded machine, or is the
same machine under a new name or address, or has the disk of that machine. Mesos does not show which
case applies, so an operator must decide. `of_duplicates` yields a condition, which is a fault that
operators are shown, with the command for each case. `summary.py` calls it with the view, a
snapshot of the service.
"""

from collections.abc import Iterator

from holdfast.core.conditions.codes import CRITICAL, ConditionCode
from holdfast.core.conditions.condition import Condition, Subject, SubjectType, make_condition
from holdfast.core.view import View
from holdfast.core.volumes.duplicate import Duplicate


def of_duplicates(view: View) -> Iterator[Condition]:
    """Yield one condition for each host that offers duplicates."""
    duplicates_by_host: dict[str, list[Duplicate]] = {}
    for duplicate in view.duplicates.values():
        is_being_destroyed = duplicate.id in view.destroy_intents
        if is_being_destroyed:
            continue
        if duplicate.may_be_the_original(view.pods):
            # The volume on the recorded host has turned out to have the wrong data, so that host
            # may be the clone. The instance's own condition reports that, and names the duplicate.
            continue
        duplicates_by_host.setdefault(duplicate.host_label, []).append(duplicate)
    for host, duplicates in sorted(duplicates_by_host.items()):
        yield _condition_of_host(view, host, duplicates)


def _condition_of_host(view: View, host: str, duplicates: list[Duplicate]) -> Condition:
    """Return a condition that describes the most urgent duplicate, and counts the others.

    The condition is critical if an instance waits for its unreachable agent, because the duplicate
    may be that agent under a new name.
    """

    def waiting_instances_first(duplicate: Duplicate) -> tuple[bool, str, str]:
        return not _instance_waits_for_agent(view, duplicate), duplicate.pod, duplicate.id

    most_urgent = min(duplicates, key=waiting_instances_first)
    instance_waits = _instance_waits_for_agent(view, most_urgent)
    text = _describe(most_urgent, instance_waits)
    if len(duplicates) > 1:
        text += f". `holdfast volumes list` shows {len(duplicates) - 1} more on {host}"
    code = ConditionCode.RESERVATION_DUPLICATED
    severity = CRITICAL if instance_waits else code.severity
    since = min(duplicate.since for duplicate in duplicates)
    subject = Subject(SubjectType.AGENT, host)
    return make_condition(code, subject, since, text, "holdfast volumes list", severity)


def _instance_waits_for_agent(view: View, duplicate: Duplicate) -> bool:
    """Return whether an instance needs this reservation, and its recorded agent is unreachable."""
    pod = view.pods.get(duplicate.pod)
    if pod is None or pod.reservation is None:
        return False
    agent_is_unreachable = pod.reservation.agent_id in view.unreachable_agents
    # An instance with its volumes in Ceph can start on any agent, so it does not need the
    # duplicate.
    return duplicate.may_replace_agent_of(pod) and agent_is_unreachable


def _describe(duplicate: Duplicate, instance_waits: bool) -> str:
    offering_host = duplicate.host_label
    recorded_host = duplicate.recorded_host_label
    text = f"{offering_host} offers {duplicate.description}, which is recorded on {recorded_host}"
    if instance_waits:
        text += f". {duplicate.pod} waits for {recorded_host}, which is unreachable"
    return (
        f"{text}. If {offering_host} is a clone of {recorded_host}, type `holdfast volumes destroy"
        f" {duplicate.id}`. If it is the same machine under a new name or address, or has its disk,"
        f" type `holdfast volumes restore {duplicate.id}`"
    )
