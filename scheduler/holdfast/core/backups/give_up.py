"""Gives up the restore of an instance without volumes, which has no former ones to return to."""

from collections.abc import Callable
from dataclasses import replace

from holdfast.core.instances.pod_plans import spared_tasks
from holdfast.core.instances.replace import REPLACE, replace_pod
from holdfast.core.plans.derive import RECOVERY, RESTORE, paused_recovery, paused_words
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.service.model import PodSpec


def can_give_up(spec: PodSpec, pod: Pod) -> bool:
    """Return whether the instance may start without its backup.

    Never one with any kind of volume, whose server would start on a part of the data. Never one of
    a new service, or one that is restored together with others, which would begin empty.
    """
    is_alone = spec.min_serving_copies is None and pod.deployed is not None
    return is_half_restored(pod) and not spec.keeps_data and is_alone


def give_up_words(name: str) -> tuple[str, ...]:
    """Return the arguments of `holdfast` that give the restore of the instance up."""
    return ("plan", "force", RECOVERY, f"{RESTORE} {name}")


def to_give_up(ledger: Ledger, phase: str) -> Pod | None:
    """Return the instance whose restore is that phase of `recovery`, if it can be given up."""
    kind, _, name = phase.partition(" ")
    pod = ledger.pods.get(name)
    if kind != RESTORE or pod is None or ledger.rank(name) is None:
        return None
    return pod if can_give_up(ledger.service.pod(pod.type), pod) else None


def give_up(ledger: Ledger, pod: Pod, new_id: Callable[[], str], now: float) -> str:
    """Replace the instance by one without a backup. That starts when the restore has stopped."""
    assert pod.replaced is not None
    plain = replace(pod.replaced, source=None, home=None)
    spared = spared_tasks(ledger.service, pod, pod.spared)
    ledger.put_pod(replace(pod, replaced=plain, hook=REPLACE, spared=spared))
    if pod.reservation is not None:
        replace_pod(ledger, pod.name, new_id, now)
    text = (
        f"the restore of {pod.name} was given up, and {pod.name} starts without it. What `restore`"
        " has written is NOT undone, and may not be complete"
    )
    if any(task.uncertain for task in pod.tasks):
        text += ". Its agent is unreachable, so `restore` may still run there"
    if paused := paused_recovery(ledger.orders.get(RECOVERY), pod.name):
        text += f". It may have to wait: {paused_words(paused)}"
    return text
