"""Turns the calls that the scheduler's core has decided into messages for the Mesos master.

The core describes each call as a small dataclass, an *effect*. The sender converts the effect just
before sending it.
"""

from typing import Any

from holdfast.core import effects as ef
from holdfast.mesos import calls
from holdfast_executor.contract import kill_message
from holdfast_executor.contract.drill import encode_order


def message_of(effect: ef.SelfContainedCall | ef.Ack) -> dict[str, Any]:
    """Return the JSON body of the call in Mesos' v1 scheduler API."""
    match effect:
        case ef.Accept(offer_ids, operations, refuse_seconds):
            return calls.accept(offer_ids, operations, refuse_seconds)
        case ef.Decline(offer_ids, refuse_seconds):
            return calls.decline(offer_ids, refuse_seconds)
        case ef.AcceptInverse(offer_ids, refuse_seconds):
            return calls.accept_inverse_offers(offer_ids, refuse_seconds)
        case ef.DeclineInverse(offer_ids, refuse_seconds):
            return calls.decline_inverse_offers(offer_ids, refuse_seconds)
        case ef.Suppress(roles):
            return calls.suppress(roles)
        case ef.Revive(roles):
            return calls.revive(roles)
        case ef.Kill(task_id, agent_id):
            return calls.kill(task_id, agent_id)
        case ef.KillInExecutor(agent_id, executor_id, task_id):
            return calls.message(agent_id, executor_id, kill_message.encode(task_id))
        case ef.TellExecutor(agent_id, executor_id, drill_instruction):
            return calls.message(agent_id, executor_id, encode_order(drill_instruction))
        case ef.Teardown():
            return calls.teardown()
        case ef.Reconcile(tasks):
            return calls.reconcile(tasks)
        case ef.Acknowledge(task_id, agent_id, uuid):
            return calls.acknowledge(task_id, agent_id, uuid)
        case ef.AcknowledgeOperation(operation_id, uuid, agent_id, provider):
            return calls.acknowledge_operation(operation_id, uuid, agent_id, provider)
