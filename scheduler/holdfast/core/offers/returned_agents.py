"""Records that the agent of a waiting pod instance is back under a new id.

A launch stores the id of the agent that offers the instance's volumes. But the instance may have to
wait for something else, such as an operator's decision about a move. Its agent would count as lost
all that time, and operators would be advised to replace the instance with an empty one.

The *ledger* holds the service's records.
"""

from dataclasses import replace

from holdfast.core.launch.launcher import end_vanished_tasks
from holdfast.core.offers.attempt import MatchingState
from holdfast.core.offers.unreachable_agents import offers_volumes_under_new_id
from holdfast.core.records.external_writers import awaits_unmount, may_write


def record_returned_agent(matching: MatchingState, name: str) -> None:
    """If a new agent id offers all volumes of the instance, store it and end the unreachable tasks.

    The old id stays while it is needed to tell who may still write to an external or a replicated
    volume.
    """
    ledger = matching.ledger
    pod = ledger.pods.get(name)
    if pod is None or pod.reservation is None or pod.has_live_tasks:
        return
    offer = matching.agents.pool_that_offers(pod.reservation)
    if offer is None or not offers_volumes_under_new_id(pod.reservation, offer):
        return
    if pod.replicated_volume_ids or may_write(ledger, pod) or awaits_unmount(ledger, pod):
        return
    reservation = replace(pod.reservation, agent_id=offer.agent_id)
    tasks = end_vanished_tasks(ledger, pod, matching.now)
    ledger.put_pod(replace(pod, reservation=reservation, tasks=tasks))
    matching.result.log_lines.append(
        f"{name}: agent {offer.hostname} is back with another id ({offer.agent_id}), and has all"
        " its volumes"
    )
