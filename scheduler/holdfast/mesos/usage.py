"""What containers use now, as their agents measure it (GET_CONTAINERS)."""

from collections.abc import Mapping
from dataclasses import dataclass

from holdfast.mesos.agent_api import Call, NoAnswer
from holdfast.mesos.messages import Json

MEGABYTE = 1024 * 1024


@dataclass(frozen=True, slots=True)
class Sample:
    """The statistics of one executor's container; each is None when its agent does not measure it.

    `cpu_seconds` are all that it ever used, `at` is seconds since the epoch. `volumes` has the
    megabytes in use, by persistence id.
    """

    at: float
    cpu_seconds: float | None
    memory_mb: float | None
    volumes: Mapping[str, float]


def sample(call: Call, framework_id: str) -> dict[str, Sample]:
    """Return what the framework's containers use, by the id of their executor. Raises NoAnswer."""
    containers = call("GET_CONTAINERS", {}).get("containers", [])
    try:
        return {
            each["executor_id"]["value"]: _parse(each["resource_statistics"])
            for each in containers
            if each.get("framework_id", {}).get("value") == framework_id
            and "resource_statistics" in each
        }
    except (KeyError, TypeError, ValueError) as error:
        raise NoAnswer(f"the statistics of its agent are not understood: {error!r}") from error


def _parse(told: Json) -> Sample:
    times = [told[key] for key in ("cpus_user_time_secs", "cpus_system_time_secs") if key in told]
    memory = told.get("mem_rss_bytes")
    return Sample(
        at=float(told["timestamp"]),
        cpu_seconds=sum(map(float, times)) if times else None,
        memory_mb=None if memory is None else int(memory) / MEGABYTE,
        volumes={
            disk["persistence"]["id"]: int(disk["used_bytes"]) / MEGABYTE
            for disk in told.get("disk_statistics", ())
            if "persistence" in disk and "used_bytes" in disk
        },
    )


def cpus(before: Sample | None, now: Sample) -> float | None:
    """Return how many cpus were busy between two samples, None when that cannot be told."""
    if before is None or before.cpu_seconds is None or now.cpu_seconds is None:
        return None
    seconds = now.at - before.at
    return max(0.0, now.cpu_seconds - before.cpu_seconds) / seconds if seconds > 0 else None
