"""Finds pod instances with replicated volumes whose agent is lost, though no task's state shows it.

Normally the scheduler learns of a lost agent from TASK_UNREACHABLE. That update is missing in two
cases, which leave the instance *stranded*:

- The tasks had ended before the agent was lost.
- A new master does not answer for the tasks of an agent that has not reregistered, for ten minutes.

A replicated volume is an image in Ceph that any agent can attach. An instance with such volumes
need not wait until its old tasks are certainly dead, because the storage cuts these tasks off. So
`assessment.py` treats a stranded instance as unreachable, and the instance can fail over.
"""

from collections.abc import Iterator, Mapping

from holdfast.core.instances.availability import is_down
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.recovery.failure import FailureCause, InstanceFailure


def stranded_instances(
    ledger: Ledger, agents: UnreachableAgents, task_failures: Mapping[str, InstanceFailure]
) -> Iterator[tuple[str, InstanceFailure]]:
    """Yield the name of each stranded instance, with its failure.

    `task_failures` are the failures that the states of the tasks show, by instance.
    """
    for agent_id, lost_since in sorted(agents.unreachable_since.items()):
        # `silent_ids` are the agents for whose tasks the master does not answer. If offers have
        # arrived since, the master itself works, so the fault is with the agent.
        is_agent_silent = agent_id in agents.silent_ids and agents.last_offer_at >= lost_since
        for instance in ledger.index.instances_on_agent(agent_id):
            pod = ledger.pods[instance]
            if not pod.data_outlives_agent or pod.reservation is None:
                continue  # it has no replicated volumes, or is not placed
            if ledger.position_if_wanted(instance) is None:
                continue  # svc.yml no longer asks for the instance
            if _is_stranded(ledger, pod, task_failures.get(instance), is_agent_silent):
                host = pod.reservation.hostname
                failure = InstanceFailure(
                    FailureCause.UNREACHABLE, lost_since, host, agent_id, lost=True
                )
                yield instance, failure


def _is_stranded(
    ledger: Ledger, pod: Pod, task_failure: InstanceFailure | None, is_agent_silent: bool
) -> bool:
    """Return whether an instance on a lost agent is stranded."""
    if task_failure is not None and task_failure.cause is not FailureCause.DOWN:
        return False  # the tasks already show what has happened to the agent
    if pod.has_live_tasks:  # by the records, which a new master may not have confirmed
        return is_agent_silent
    if task_failure is not None:
        return True  # the tasks had failed before the agent was lost
    # The tasks have ended without a failure, as in a restart. The instance should start again,
    # unless it was stopped for the maintenance of its host (a *cordon*). Then it waits for the end
    # of the maintenance.
    assert pod.reservation is not None
    return is_down(ledger, pod) and pod.reservation.hostname not in ledger.cordons
