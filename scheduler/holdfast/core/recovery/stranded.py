"""Finds instances with replicated volumes whose agent is lost, though none of their tasks says so.

Their tasks had ended before, or a new master reports nothing about them for ten minutes. They need
not wait for certainty: the storage cuts off whatever still runs.
"""

from collections.abc import Iterator, Mapping

from holdfast.core.instances.availability import is_down
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.recovery.failure import Failure, FailureCause


def stranded(
    ledger: Ledger, agents: UnreachableAgents, failures: Mapping[str, Failure]
) -> Iterator[tuple[str, Failure]]:
    """Yield their names and failures. `failures` are those that the tasks tell."""
    for agent_id, since in sorted(agents.away.items()):
        # Offers of others show that the silence is that of this agent, and not of the master.
        is_silent = agent_id in agents.silent and agents.last_offer >= since
        for name in ledger.index.on_agent(agent_id):
            pod, known = ledger.pods[name], failures.get(name)
            if not pod.data_outlives_agent or pod.reservation is None or ledger.rank(name) is None:
                continue
            if known is not None and known.cause is not FailureCause.DOWN:
                continue
            if is_silent if pod.has_live_tasks else known is not None or _is_to_start(ledger, pod):
                host = pod.reservation.hostname
                yield name, Failure(FailureCause.UNREACHABLE, since, host, agent_id, lost=True)


def _is_to_start(ledger: Ledger, pod: Pod) -> bool:
    """One that was stopped for the maintenance of its host waits for the end of that."""
    assert pod.reservation is not None
    return is_down(ledger, pod) and pod.reservation.hostname not in ledger.cordons
