"""Lets a test compare volumes across launches, each of which changes the record of their stamps."""

from dataclasses import replace

from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Reservation, Volume
from holdfast.core.records.stamps import NO_STAMP


def unstamped(record):
    """Return an instance, a reservation or a tuple of volumes without the records of stamps."""
    if isinstance(record, Pod):
        return replace(record, reservation=record.reservation and unstamped(record.reservation))
    if isinstance(record, Reservation):
        return replace(record, volumes=unstamped(record.volumes))
    if isinstance(record, Volume):
        return replace(record, stamp=NO_STAMP)
    return tuple(map(unstamped, record))
