"""Gives each launch a number, and lists the stamps that its volumes must have.

A *stamp* is a small record that the executor writes on the directory of a persistent volume. It has
the volume's id, the number of the last launch, and a counter. Before the executor starts a task, it
compares the stamps on the disk with the expected stamps in the launch. So it notices a directory
that is another volume, or an older copy of the right volume.

The core calls this module for each launch on local volumes, also for the tasks that copy volumes
to another agent.
"""

from dataclasses import replace

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.reservations import Reservation
from holdfast.core.stamps.reports import with_reported_stamps
from holdfast_executor.contract.stamp import StampCheck

_MILLISECONDS_PER_SECOND = 1000


def assign_launch_number(
    ledger: Ledger, reservation: Reservation, now: float
) -> tuple[Reservation, StampCheck | None]:
    """Choose the number of a new launch on the reservation.

    Return the reservation with that number added to each volume, and the check for the executor.
    The caller must store the reservation. The check is None if the reservation has no volumes.

    The number is the time in milliseconds, unless an earlier number is as large. A plain counter
    would not do: after ZooKeeper is restored from an old copy, the scheduler would count from an
    old value, and give a second launch a number that is already on the disk.
    """
    if not reservation.volumes:
        return reservation, None
    # Executors may have reported newer stamps than the stored ones. Expect the newest.
    volumes = with_reported_stamps(ledger, reservation).volumes
    earlier_numbers = (number for volume in volumes for number in volume.stamp.launches)
    launch_number = max(max(earlier_numbers, default=0) + 1, int(now * _MILLISECONDS_PER_SECOND))
    expected_stamps = tuple(volume.stamp.expected(volume.path, volume.id) for volume in volumes)
    updated_volumes = tuple(
        replace(volume, stamp=volume.stamp.with_launch(launch_number)) for volume in volumes
    )
    return replace(reservation, volumes=updated_volumes), StampCheck(launch_number, expected_stamps)
