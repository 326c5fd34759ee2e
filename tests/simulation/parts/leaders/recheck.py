"""Compares what is kept of elections with what a look at all instances finds."""

from holdfast.core.framework.service import HostedService
from holdfast.core.roles import election as rule
from holdfast.core.roles.leaders import listening_tasks
from holdfast.core.roles.records import elections_to_json


def compare_elections(service: HostedService) -> None:
    """A difference is an AssertionError."""
    ledger, kept = service.ledger, service._leaders
    assert kept._record == elections_to_json(kept._elections), "the records of roles differ"
    for spec in ledger.service.endpoints:
        if (election := kept._elections.get(spec.name)) is None:
            continue
        seen, tasks = election.histories, listening_tasks(ledger.service, ledger.pods, spec)
        running = {name: task.id for name, task in tasks.items()}
        assert dict(election.running) == running, "the running tasks differ"
        assert election.claimants == {n for n in seen if seen[n].claims}, "the claimants differ"
        for name in () if election.new_leader else seen:
            assert rule._history_after_comparison(election, name) == seen[name], (
                f"{name} was not compared"
            )
        if (status := kept.status.get(spec.name)) is not None:
            answering = {name: each for name, each in seen.items() if not each.silent}
            assert set(status.silent) == running.keys() - answering, "the silent ones differ"
            starting = {n for n, each in answering.items() if each.ready is False}
            assert status.starting == starting - election.claimants, "the starting ones differ"
