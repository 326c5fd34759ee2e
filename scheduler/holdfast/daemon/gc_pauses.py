"""Keeps the pauses of Python's garbage collector short while the scheduler leads."""

import gc
import sys
import threading
import time

import structlog

from holdfast import collector
from holdfast.daemon.gc_tuning import NEW_OBJECTS

LOOK_SECONDS = 30.0
IDLE_SHARE = 0.1
GROWTH = 1.5
EVERY_SECONDS = 6 * 3600.0
BUSY_SECONDS = 3600.0
"""All objects are looked through once there are GROWTH times as many as after the last time, and
every few hours. That waits until the process has used less than IDLE_SHARE of a core, but no longer
than BUSY_SECONDS."""

log = structlog.get_logger("holdfast")


def keep_pauses_short() -> None:
    """From now on, exclude what has survived a few collections.

    Or Python would look through all records whenever they have grown by a quarter, in the middle of
    a deployment. `collect_now_and_then` frees those of them that become garbage in cycles.
    """
    gc.set_threshold(NEW_OBJECTS, 2)
    if _exclude_survivors not in gc.callbacks:
        gc.callbacks.append(_exclude_survivors)


def _exclude_survivors(phase: str, collection: dict[str, int]) -> None:
    if phase == "stop" and collection["generation"] > 0:
        gc.freeze()


def collect_now_and_then(stop: threading.Event) -> None:
    """Look through all objects when that is worth its pause, until `stop`."""
    blocks, cpu, waited = sys.getallocatedblocks(), time.process_time(), 0.0
    last = time.monotonic()
    while not stop.wait(LOOK_SECONDS):
        is_idle = time.process_time() - cpu < IDLE_SHARE * LOOK_SECONDS
        is_due = time.monotonic() - last > EVERY_SECONDS
        is_due = is_due or sys.getallocatedblocks() > GROWTH * blocks
        waited = waited + LOOK_SECONDS if is_due else 0.0
        if waited and (is_idle or waited > BUSY_SECONDS):
            began = time.perf_counter()
            with collector.paused():
                gc.unfreeze()
                gc.collect()
                gc.freeze()
            log.info("collected garbage", ms=round((time.perf_counter() - began) * 1000, 1))
            blocks, waited, last = sys.getallocatedblocks(), 0.0, time.monotonic()
        cpu = time.process_time()
