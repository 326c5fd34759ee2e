"""Advises the operator how to free disk space that retired volumes take.

A volume is *retired* when its instance leaves it, for example in `pod replace`. It is kept until an
operator destroys it by name. So the instance's new volume may fit on no agent until an old one is
destroyed.
"""

from collections.abc import Container, Iterable, Mapping
from typing import NamedTuple

from holdfast.core.placement.constraints import rule_of_refusal
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.pods import Retired
from holdfast.core.records.reservations import Volume
from holdfast.core.records.retired_contents import is_disposable


class _Candidate(NamedTuple):
    """A retired reservation whose volumes could be destroyed."""

    retired: Retired
    volumes: list[Volume]
    """Its volumes that are not marked for destruction yet."""


def how_to_make_room(
    retired: Iterable[Retired],
    destroyed: Container[str],
    refusals: Mapping[str, str],
    *,
    may_return: bool,
    last_copies: Container[str] | None = None,
) -> str:
    """Return the advice, or "" if no retired volume is on a host that lacks disk space.

    `destroyed` has the ids of the volumes that are marked for destruction already. `refusals` says
    by host name why the instance does not fit there. With `may_return`, the advice also offers to
    start the instance on its previous data. `last_copies` has the ids of the volumes whose data may
    exist nowhere else. If it is None, that holds for every volume with data.
    """
    candidates = []
    for record in retired:
        if rule_of_refusal(refusals.get(record.reservation.hostname, "")) != "disk":
            continue
        volumes = [volume for volume in record.reservation.volumes if volume.id not in destroyed]
        if volumes:
            candidates.append(_Candidate(record, volumes))
    if not candidates:
        return ""
    total_mb = sum(volume.size_mb for candidate in candidates for volume in candidate.volumes)

    def may_be_only_copy(candidate: _Candidate) -> bool:
        return any(
            last_copies is None or volume.id in last_copies
            for volume in candidate.volumes
            if not is_disposable(candidate.retired, volume)
        )

    # Prefer data that exists elsewhere, and then the oldest.
    chosen = min(candidates, key=lambda one: (may_be_only_copy(one), one.retired.at))
    record, volumes = chosen
    commands = " and ".join(f"`holdfast volumes destroy {volume.id}`" for volume in volumes)
    text = f"retired volumes take {total_mb:g} MB there. To make room, type {commands}"
    if record.reason.code is CauseCode.HALF_COPY:  # the target of a move that did not finish
        return f"{text}, which deletes {record.reason}"
    text += f", which deletes former data of {record.pod} for good"
    if may_be_only_copy(chosen):
        text += ". It may be the only copy"
    has_all_volumes = len(volumes) == len(record.reservation.volumes)
    if may_return and has_all_volumes:
        text += f". To return to that data instead, type `holdfast volumes restore {volumes[0].id}`"
    return text
