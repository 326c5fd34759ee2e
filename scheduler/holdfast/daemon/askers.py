"""Hands each question of the core to the part that answers it in the background."""

from collections.abc import Callable

from holdfast.adoption.surveyor import OldSchedulerAsker
from holdfast.api.server.switchover_command import SwitchoverCommands
from holdfast.core import effects as ef
from holdfast.core.framework.view import FrameworkView
from holdfast.daemon.leader import Leader
from holdfast.drills.faults import FaultCommands
from holdfast.engine.agent_inspector import AgentInspector
from holdfast.engine.disruption_checks import DisruptionAsker
from holdfast.engine.fetch_errors import FetchErrorReader
from holdfast.engine.quotas import QuotaAsker
from holdfast.engine.relabeller import Relabeller
from holdfast.engine.storage_asker import StorageAskers


class Askers:
    """Each answer is posted to the engine as an event."""

    def __init__(
        self,
        leader: Leader,
        master_url: Callable[[], str | None],
        view: Callable[[], FrameworkView],
    ) -> None:
        post, prepared = leader.post, leader.prepared
        self._agents = AgentInspector(
            leader.agent_access, post, lambda: (master_url() or "").startswith("https://")
        )
        self._checks = DisruptionAsker(post, lambda name: view().services[name].admission_policy)
        self._quotas = QuotaAsker(leader.access, master_url, post)
        self._relabeller = Relabeller(leader.access, master_url, post)
        self._old = OldSchedulerAsker(prepared.surveyor, post)
        self._fetch_errors = FetchErrorReader(prepared.agents.read_output, post)
        self._storage = StorageAskers(post, leader.storage)
        self._switchovers = SwitchoverCommands(prepared.executors, leader.server.run_soon, post)
        self.faults = FaultCommands(
            post, lambda name: view().services.get(name, view()).admission_policy, leader.playground
        )

    def ask(self, question: ef.ExternalRequest) -> None:
        """Ask, and return at once."""
        match question:
            case ef.InspectAgent():
                self._agents.ask(question)
            case ef.AskDisruption():
                self._checks.ask(question)
            case ef.AskStorage():
                self._storage.ask(question)
            case ef.AskQuotas():
                self._quotas.ask(question)
            case ef.Relabel():
                self._relabeller.ask(question)
            case ef.AskOldScheduler():
                self._old.ask(question)
            case ef.ReadFetchError():
                self._fetch_errors.ask(question)
            case ef.RunSwitchover():
                self._switchovers.ask(question)
            case ef.BeginFault() | ef.UndoFault() | ef.EndScheduler():
                self.faults.ask(question)

    def stop(self) -> None:
        """Abort the queries that are running."""
        self._agents.stop()
        self._checks.stop()
        self._quotas.stop()
        self._relabeller.stop()
        self._old.stop()
        self._storage.stop()
        self._fetch_errors.stop()
