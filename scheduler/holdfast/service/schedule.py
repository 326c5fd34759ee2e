"""Times in the format of cron, in UTC."""

import re
from datetime import UTC, datetime
from functools import lru_cache

from cronsim import CronSim, CronSimError

from holdfast.inputs.spelling import did_you_mean
from holdfast.inputs.units import SECONDS

_FIELDS = (("minutes", 60), ("hours", 24), ("days", 31), ("months", 12), ("days", 7))
_NAMED = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
_EVERY: dict[float | None, str] = {
    **{60 * n: f"*/{n} * * * *" for n in range(1, 60) if 60 % n == 0},
    **{3600 * n: f"0 */{n} * * *" for n in range(1, 24) if 24 % n == 0},
    86400: _NAMED["@daily"],
    7 * 86400: _NAMED["@weekly"],
}
"""By seconds. Cron cannot keep other intervals: it counts from the start of each hour or day."""


class BadSchedule(ValueError):
    """It is no schedule, or its time never comes."""


def as_cron(schedule: str) -> str:
    """Return the five fields for `@daily`, `@every 6h` and their like, and other texts unchanged.

    Raises BadSchedule.
    """
    word, _, rest = " ".join(schedule.split()).partition(" ")
    name = f"@{word.lower().removeprefix('@')}"
    if name in _NAMED and not rest:
        return _NAMED[name]
    if name == "@every":
        if (found := _EVERY.get(SECONDS.convert(rest))) is None:
            raise BadSchedule(
                "@every needs minutes that divide an hour (15m), hours that divide a day (6h), 1d"
                " or 1w"
            )
        return found
    if word.startswith("@"):
        near = did_you_mean(word, _NAMED)
        raise BadSchedule(f"unknown name{near}; there are {', '.join(_NAMED)} and @every")
    if word.startswith(("TZ=", "CRON_TZ=")):
        raise BadSchedule("schedules are in UTC. Remove the time zone, and convert the time")
    if "?" in schedule:
        raise BadSchedule("write * in place of ?, and five fields that begin with the minute")
    return schedule


def checked_cron(schedule: str) -> str:
    """Return a schedule of svc.yml as `as_cron` does. Raises BadSchedule, with a whole message."""
    try:
        schedule = as_cron(schedule)
        next_time(schedule, 0.0)
    except BadSchedule as error:
        raise BadSchedule(
            f'expected a time in the format of cron, such as "17 2 * * *" for 02:17 UTC each day,'
            f" or a name such as @daily, found {schedule!r}: {error}"
        ) from None
    return schedule


@lru_cache(maxsize=10_000)
def next_time(schedule: str, after: float) -> float:
    """Return the first time after that one, both in seconds since the epoch.

    Raises BadSchedule.
    """
    try:
        return next(CronSim(schedule, datetime.fromtimestamp(after, UTC))).timestamp()
    except CronSimError as error:
        is_sunday_last = re.search(r"-(sun|0)\b", schedule.rpartition(" ")[2], re.IGNORECASE)
        remedy = ". At the end of a range, write Sunday as 7" if is_sunday_last else ""
        raise BadSchedule(f"{error}{remedy}") from error
    except ValueError:  # of int(), for a digit such as ²
        raise BadSchedule("write its numbers with the digits 0 to 9") from None
    except StopIteration:
        raise BadSchedule("that time never comes") from None


def late_time(schedule: str, late_after: float, last: float) -> float | None:
    """Return when work is late that was last done then: by default, when two times in a row were
    missed. None without either key."""
    if late_after:
        return last + late_after
    return next_time(schedule, next_time(schedule, last)) if schedule else None


def surprise_in(schedule: str) -> str:
    """Return what a valid schedule means that its writer may not expect; "" if nothing."""
    fields = schedule.split()
    if len(fields) > len(_FIELDS):
        return f"has six fields, so the first is the second: it is not {' '.join(fields[:5])!r}"
    for text, (unit, most) in zip(fields, _FIELDS, strict=False):
        step = text.rpartition("/")[2]
        if "/" in text and step.isdecimal() and int(step) > most:
            return (
                f"{text} does not mean every {step} {unit}: cron begins to count again after"
                f" {most}. List the times, or use the next larger unit"
            )
    return ""
