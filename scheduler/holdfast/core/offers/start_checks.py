"""The stages that keep a pod instance from a start that is forbidden, or unsafe for its data.

The main dangers are two tasks that write to the same data, and a start on old or empty volumes
while newer data exists. A plan decided on the start earlier, but the facts can change before an
offer arrives. So these checks run immediately before the launch.

A stage is one check or action in the attempt to start an instance; `stages.py` has their order. It
returns an outcome to end the attempt, or None to continue. `matching` has the offers and the
service's records (the *ledger*), and `attempt.wanted` is the instance to start.
"""

from dataclasses import replace

from holdfast.core.offers.attempt import MatchingState, StartAttempt
from holdfast.core.offers.guardrails import start_breach
from holdfast.core.offers.outcomes import WAIT, WaitOutcome
from holdfast.core.offers.unrecorded_tasks import unrecorded_task
from holdfast.core.placement.guardrails import as_refusal
from holdfast.core.records.external_writers import possible_writers
from holdfast.core.records.move_doubt import why_move_blocks_start
from holdfast.core.replicated.supply import has_lost_storage
from holdfast.service.external_volumes import forbidden_mount


def refuse_forbidden_mount(matching: MatchingState, attempt: StartAttempt) -> WaitOutcome | None:
    """Refuse all agents if the pod mounts a forbidden external volume.

    An earlier release of Holdfast may have stored such a definition. The *fallback* is the previous
    definition, with which an instance starts if it has no room to grow. If only the fallback has
    the mount, the instance continues without a fallback.
    """
    wanted = attempt.wanted
    if why := forbidden_mount(wanted.spec):
        hosts = (pool.hostname for pool in matching.agents.pools_by_key.values())
        matching.result.refusals[wanted.name] = dict.fromkeys(hosts, f"external-volumes: {why}")
        return WAIT
    fallback = wanted.fallback
    if fallback is not None and forbidden_mount(fallback.spec):
        attempt.wanted = replace(wanted, fallback=None)
    return None


def wait_for_unrecorded(matching: MatchingState, attempt: StartAttempt) -> WaitOutcome | None:
    """Wait while Mesos shows a volume or a task of the instance that the records lack.

    The records may be outdated, and the instance would then start on old or empty volumes.
    """
    wanted = attempt.wanted
    unrecorded = matching.result.unrecorded.get(wanted.name)  # a volume
    if unrecorded is None:
        unrecorded = unrecorded_task(matching.ledger, wanted, matching.now)
    if unrecorded is None:
        return None
    # If an agent offers only an instance's volumes for a while, the launch reserves the other parts
    # anew. Reset that timer, because the unknown task may be using those parts.
    matching.bare_volumes.forget(wanted.name)
    matching.result.refuse(wanted.name, unrecorded.hostname, unrecorded.reason)
    return WAIT


def wait_for_doubtful_move(matching: MatchingState, attempt: StartAttempt) -> WaitOutcome | None:
    """Wait while it is unknown whether the source or the target of a move has the newest data.

    A move copies the instance's volumes to another agent, and then starts the instance there.
    """
    name = attempt.wanted.name
    why = why_move_blocks_start(matching.ledger, name)
    if not why:
        return None
    matching.result.refuse(name, matching.ledger.moves[name].source_host, why)
    return WAIT


def wait_for_writers(matching: MatchingState, attempt: StartAttempt) -> WaitOutcome | None:
    """Wait while another task may still write to an external volume of the instance.

    Two writers could destroy such a volume, which comes from a Docker or CSI driver.

    - If the writer is another instance, or runs on an agent that this instance has left, wait.
    - If it is the instance's own previous task, an offer of its reservation proves that the task
      has ended. But an agent with a new id proves nothing, because it does not know that task.
    """
    ledger, name = matching.ledger, attempt.wanted.name
    writers = possible_writers(ledger, name, attempt.wanted.config_id)
    if not writers:
        return None
    if not all(writer.is_current(name) for writer in writers):
        # The plan did not know this writer when it decided on the start. Let it decide again.
        ledger.changes.mark_changed(name)
        return WAIT
    reservation = ledger.pods[name].reservation
    assert reservation is not None
    offer = matching.agents.pool_that_offers(reservation)
    if offer is None:
        return WAIT
    if offer.agent_id != reservation.agent_id:
        why = "agent: it is back with another id, so the former task may still run there"
        matching.result.refuse(name, offer.hostname, why)
        return WAIT
    return None


def wait_for_lost_storage(matching: MatchingState, attempt: StartAttempt) -> WaitOutcome | None:
    """Wait if a replicated (Ceph) volume has become unusable since the start was decided."""
    return WAIT if has_lost_storage(matching.ledger, attempt.wanted) else None


def refuse_forbidden_start(matching: MatchingState, attempt: StartAttempt) -> WaitOutcome | None:
    """Refuse a start that would bring data to an agent that the operator's site policy forbids."""
    reserved = attempt.reserved
    if reserved is None or reserved.offer is None:
        return None
    pod, offer = reserved.pod, reserved.offer
    breach = start_breach(matching.ledger, pod, attempt.wanted, offer.region)
    if breach is None:
        return None
    why = str(as_refusal(breach))
    if pod.may_hold_data:  # then only a restore from a backup is refused
        why += ". Repeat `holdfast restore`, which finds another agent"
    matching.result.refuse(pod.name, offer.hostname, why)
    return WAIT
