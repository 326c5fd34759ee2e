"""Builds TaskStatus messages of the v1 API as JSON objects."""

from __future__ import annotations

import base64
import os
from collections.abc import Sequence
from typing import Any, Dict, NamedTuple

from holdfast_executor.contract.causes import Causes
from holdfast_executor.contract.encryption import ENCRYPTED_LABEL
from holdfast_executor.contract.stamp import STAMP_LABEL, Stamp

Message = Dict[str, Any]

CHECK_UPDATED = "REASON_TASK_CHECK_STATUS_UPDATED"
HEALTH_UPDATED = "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED"
TASK_INVALID = "REASON_TASK_INVALID"


class Reported(NamedTuple):
    """Fields that every later status of a task repeats.

    `has_check`: a task with a readiness check has `check_status` from its first status on, without
    an exit code until the check has run. So schedulers do not mistake the missing result for ready.
    `encrypted`: the identifiers of the keys of its volumes, once their policies are proven.
    """

    task_id: str
    executor_id: str
    has_check: bool
    check_exit_code: int | None = None
    healthy: bool | None = None
    encrypted: tuple[str, ...] = ()


def new_uuid() -> str:
    """Return a random (version 4) UUID as base64 of its 16 bytes."""
    raw = bytearray(os.urandom(16))
    raw[6] = raw[6] & 0x0F | 0x40
    raw[8] = raw[8] & 0x3F | 0x80
    return base64.b64encode(raw).decode("ascii")


def task_status(
    reported: Reported,
    state: str,
    uuid: str,
    timestamp: float,
    message: str | None = None,
    reason: str | None = None,
    causes: Causes | None = None,
    stamps: Sequence[Stamp] = (),
) -> Message:
    """Return a TaskStatus from this executor; `timestamp` is in seconds since the epoch."""
    status: Message = {
        "task_id": {"value": reported.task_id},
        "executor_id": {"value": reported.executor_id},
        "state": state,
        "source": "SOURCE_EXECUTOR",
        "timestamp": timestamp,
        "uuid": uuid,
    }
    if message is not None:
        status["message"] = message
    if reason is not None:
        status["reason"] = reason
    if causes is not None:
        status["labels"] = causes.labels()
    if reported.encrypted:
        proof = {"key": ENCRYPTED_LABEL, "value": ",".join(reported.encrypted)}
        status.setdefault("labels", {"labels": []})["labels"].append(proof)
    for stamp in stamps:
        label = {"key": STAMP_LABEL, "value": stamp.encode()}
        status.setdefault("labels", {"labels": []})["labels"].append(label)
    if reported.healthy is not None:
        status["healthy"] = reported.healthy
    if reported.has_check:
        code = reported.check_exit_code
        status["check_status"] = {
            "type": "COMMAND",
            "command": {} if code is None else {"exit_code": code},
        }
    return status
