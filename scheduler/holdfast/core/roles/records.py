"""Converts the elections of a service to and from the JSON record in ZooKeeper.

An endpoint with a `role` in svc.yml points at the leader of a service, for example the primary of a
database. Its `Election` says which instance got the clients, which instances have led before, and
what each instance has answered to the question whether it leads. A new scheduler needs these facts,
or it could send the clients to a former leader that still says yes.

All endpoints of a service share one record, which releases without this feature ignore. The record
has no times, so it changes rarely although the instances answer every second. Its keys must never
change, and some differ from the names of the fields. `election.py` explains the fields.
"""

from collections.abc import Mapping
from typing import Any

from holdfast.core.records.load import Record, Stored, read_record
from holdfast.core.roles.election import AnswerHistory, Election, FollowerStanding

ROLES_PATH = "roles"
"""The path of the record among the records of the service."""


def elections_to_json(
    elections: Mapping[str, Election], previous: Record | None = None
) -> Record | None:
    """Return the record for the elections, which are by endpoint; None if there is no election.

    `previous` only saves time. Each election has the set `changed` of the instances that have
    changed since the caller last emptied that set. `previous` must be the record from that moment.
    Then only the changed instances are encoded, and the rest is taken from `previous`.
    """
    previous_endpoints = previous["endpoints"] if previous else {}
    endpoints = {
        name: _election_to_json(election, previous_endpoints.get(name))
        for name, election in elections.items()
    }
    return {"endpoints": endpoints} if endpoints else None


def _election_to_json(election: Election, previous: Record | None) -> Record:
    late_starters = previous["late"] if previous else []
    # These are the instances that have restarted, or have joined after the first deployment. The
    # set only grows, so its size shows whether it has changed.
    if len(late_starters) != len(election.late_starters):
        late_starters = sorted(election.late_starters)
    return {
        "elected": election.elected,
        "former": sorted(election.former_leaders),
        "late": late_starters,
        "seen": _histories_to_json(election, previous),
    }


def _histories_to_json(election: Election, previous: Record | None) -> dict[str, Any]:
    """Return the encoded summary of each instance's answers. `previous` is not modified.

    An instance whose task has ended has no history any more, and its entry is removed.
    """
    entries: dict[str, Any] = previous["seen"] if previous else {}
    changed_entries = {}
    for instance in sorted(election.changed if previous else election.histories):
        history = election.histories.get(instance)
        entry = None if history is None else _history_to_json(history)
        if entry != entries.get(instance):
            changed_entries[instance] = entry
    if not changed_entries:
        return entries
    entries = entries | changed_entries
    for instance, entry in changed_entries.items():
        if entry is None:
            del entries[instance]
    return entries


def _history_to_json(history: AnswerHistory) -> dict[str, Any]:
    return {
        "task": history.task_id,
        "leads": history.leads,
        "ready": history.ready,
        "claimed": history.has_claimed,
        "rose": history.was_promoted,
        "standing": int(history.standing),
        "rivals": sorted(history.rivals),
        "settled": history.followed_after_start,
    }


def stored_elections(stored: Stored) -> dict[str, Election]:
    """Return the elections in the records of a service, by endpoint. Raises BadRecord."""
    return read_record(stored, ROLES_PATH, _elections_from_json) or {}


def _elections_from_json(record: Record) -> dict[str, Election]:
    return {
        endpoint: Election(
            elected=data["elected"],
            former_leaders=frozenset(data["former"]),
            histories={
                instance: _history_from_json(entry) for instance, entry in data["seen"].items()
            },
            # Records of earlier releases lack this key.
            late_starters=frozenset(data.get("late", ())),
        )
        for endpoint, data in record["endpoints"].items()
    }


def _history_from_json(data: Mapping[str, Any]) -> AnswerHistory:
    return AnswerHistory(
        task_id=data["task"],
        leads=data["leads"],
        ready=data["ready"],
        has_claimed=data["claimed"],
        was_promoted=data["rose"],
        standing=FollowerStanding(data["standing"]),
        rivals=frozenset(data["rivals"]),
        # Records of earlier releases lack this key. It is then true for an instance that says no,
        # and was seen to follow a leader.
        followed_after_start=data.get(
            "settled", data["standing"] >= FollowerStanding.FOLLOWED and not data["leads"]
        ),
    )
