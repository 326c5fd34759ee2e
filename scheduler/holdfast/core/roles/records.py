"""Stores who has led the endpoints of a service, in one record that earlier releases ignore."""

from collections.abc import Mapping
from typing import Any

from holdfast.core.records.load import Record, Stored, read_record
from holdfast.core.roles.election import Election, Seen, Standing

ROLES_PATH = "roles"


def elections_to_json(
    elections: Mapping[str, Election], before: Record | None = None
) -> Record | None:
    """Return the record; None without endpoints. It has no times, so it changes rarely.

    `before` is the record as it was when `changed` was last emptied. The rest is taken from it.
    """
    known = before["endpoints"] if before else {}
    endpoints = {name: _to_json(each, known.get(name)) for name, each in elections.items()}
    return {"endpoints": endpoints} if endpoints else None


def _to_json(election: Election, before: Record | None) -> Record:
    seen, late = (before["seen"], before["late"]) if before else ({}, [])
    names = sorted(election.changed if before else election.seen)
    entries = {n: _seen_to_json(election.seen[n]) if n in election.seen else None for n in names}
    if news := {name: entry for name, entry in entries.items() if entry != seen.get(name)}:
        seen = seen | news
        for name in (name for name, entry in news.items() if entry is None):
            del seen[name]
    return {
        "elected": election.elected,
        "former": sorted(election.former),
        "late": late if len(late) == len(election.late) else sorted(election.late),  # it only grows
        "seen": seen,
    }


def stored_elections(stored: Stored) -> dict[str, Election]:
    """Return the elections in the records of a service, by endpoint. Raises BadRecord."""
    return read_record(stored, ROLES_PATH, _elections_from_json) or {}


def _elections_from_json(record: Record) -> dict[str, Election]:
    return {
        endpoint: Election(
            data["elected"],
            frozenset(data["former"]),
            {name: _seen_from_json(seen) for name, seen in data["seen"].items()},
            frozenset(data.get("late", ())),
        )
        for endpoint, data in record["endpoints"].items()
    }


def _seen_to_json(seen: Seen) -> dict[str, Any]:
    return {
        "task": seen.task_id,
        "leads": seen.leads,
        "ready": seen.ready,
        "claimed": seen.claimed,
        "rose": seen.rose,
        "standing": int(seen.standing),
        "rivals": sorted(seen.rivals),
        "settled": seen.settled,
    }


def _seen_from_json(data: Mapping[str, Any]) -> Seen:
    return Seen(
        data["task"],
        data["leads"],
        data["ready"],
        data["claimed"],
        data["rose"],
        Standing(data["standing"]),
        frozenset(data["rivals"]),
        data.get("settled", data["standing"] >= Standing.FOLLOWED and not data["leads"]),
    )
