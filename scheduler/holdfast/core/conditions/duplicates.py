"""The condition for a reservation that another host than the recorded one offers."""

from collections.abc import Iterator

from holdfast.core.conditions.codes import CRITICAL, Code
from holdfast.core.conditions.condition import About, Condition, Subject, condition
from holdfast.core.view import View
from holdfast.core.volumes.duplicate import Duplicate


def of_duplicates(view: View) -> Iterator[Condition]:
    """Yield one condition for each host that has duplicates."""
    by_host: dict[str, list[Duplicate]] = {}
    for duplicate in view.duplicates.values():
        # The condition of an instance with the wrong data names its duplicate.
        if duplicate.id not in view.intents and not duplicate.may_be_the_original(view.pods):
            by_host.setdefault(duplicate.where, []).append(duplicate)
    for host, duplicates in sorted(by_host.items()):
        # The text is about the first one, so an instance that waits comes first.
        duplicates.sort(key=lambda each: (not _instance_waits(view, each), each.pod, each.id))
        first = duplicates[0]
        waits = _instance_waits(view, first)
        text = _description(first, waits)
        if others := duplicates[1:]:
            text += f". `holdfast volumes list` shows {len(others)} more on {host}"
        yield condition(
            Code.RESERVATION_DUPLICATED,
            Subject(About.AGENT, host),
            min(each.since for each in duplicates),
            text,
            "holdfast volumes list",
            severity=CRITICAL if waits else None,
        )


def _instance_waits(view: View, duplicate: Duplicate) -> bool:
    """Return whether the instance has this reservation, and its recorded agent is unreachable."""
    pod = view.pods.get(duplicate.pod)
    if pod is None or pod.reservation is None:
        return False
    return duplicate.may_replace_agent_of(pod) and pod.reservation.agent_id in view.away


def _description(duplicate: Duplicate, waits: bool) -> str:
    other, recorded = duplicate.where, duplicate.recorded_where
    text = f"{other} offers {duplicate.what}, which is recorded on {recorded}"
    if waits:
        text += f". {duplicate.pod} waits for {recorded}, which is unreachable"
    return (
        f"{text}. If {other} is a clone of {recorded}, type `holdfast volumes destroy"
        f" {duplicate.id}`. If it is the same machine under a new name or address, or has its disk,"
        f" type `holdfast volumes restore {duplicate.id}`"
    )
