"""Asks Mesos whether something holds a volume that an operator wants destroyed.

The records may be wrong about that: older than what runs, or made by `--rebuild` of release 0.2.0.
"""

import asyncio

import structlog
from fastapi import HTTPException

from holdfast.api.orphan_routes import AskMaster
from holdfast.api.source import ServiceSource
from holdfast.mesos.inventory import NoInventory

log = structlog.get_logger("holdfast")


async def refuse_held(source: ServiceSource, ask_master: AskMaster, volume_id: str) -> None:
    """Raise HTTPException if a task or an executor holds a volume that the records call unused.

    The executor of an instance that has left the volume does not count: it is being stopped. While
    the master does not answer, the core decides alone, by the executors in the records.
    """
    pods = source.view.pods.values()
    if any(v.id == volume_id for pod in pods if pod.reservation for v in pod.reservation.volumes):
        return  # the core refuses, and names the instance
    try:
        inventory = await asyncio.to_thread(ask_master, ())
    except NoInventory as problem:
        log.warning(f"Mesos does not tell whether volume {volume_id} is in use: {problem}")
        return
    leaving = {
        left.former.executor_id
        for left in source.view.retired.values()
        if any(volume.id == volume_id for volume in left.reservation.volumes)
    }
    for holder in inventory.running:
        if volume_id in holder.volumes and holder.id not in leaving:
            raise HTTPException(
                409,
                f"Mesos says that the {holder.kind} {holder.id} on {holder.hostname} uses volume"
                f" {volume_id}. Nothing was changed. `holdfast orphans` shows whose it is; repeat"
                " the command when it has ended",
            )
