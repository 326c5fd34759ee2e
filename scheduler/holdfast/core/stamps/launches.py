"""Numbers the launches on a reservation, and tells each launch which stamps to expect."""

from dataclasses import replace

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Reservation
from holdfast.core.stamps.reports import with_reported_stamps
from holdfast_executor.contract.stamp import StampCheck


def count_launch(
    ledger: Ledger, held: Reservation, now: float
) -> tuple[Reservation, StampCheck | None]:
    """Return the reservation with one more launch, which must be stored, and that launch's check.

    The number is the time in milliseconds, unless an earlier number is as large. So a scheduler
    with outdated records never repeats the number of a launch that its records lack.
    """
    if not held.volumes:
        return held, None
    volumes = with_reported_stamps(ledger, held).volumes
    last = max((number for each in volumes for number in each.stamp.launches), default=0)
    number = max(last + 1, int(now * 1000))
    check = StampCheck(number, tuple(each.stamp.expected(each.path, each.id) for each in volumes))
    counted = tuple(replace(each, stamp=each.stamp.with_launch(number)) for each in volumes)
    return replace(held, volumes=counted), check
