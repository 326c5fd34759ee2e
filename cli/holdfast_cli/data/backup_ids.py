"""Finds the backup that an id, the prefix of an id, or `latest` names."""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from holdfast_cli import ids
from holdfast_cli.client.connection import Connection
from holdfast_cli.display import output
from holdfast_cli.errors import NotFound, Refused, Trouble

Json = Mapping[str, Any]

LATEST = "latest"
ID_LENGTH = 8
_BY_ID = "Choose an id from `holdfast backup list`."


def resolve(api: Connection, given: str, moment: str | None = None, whole_run: bool = False) -> str:
    """Return the id of the backup. `latest` is the newest good backup that ended before the
    `moment`, and `latest:POD` that of one instance or pod type.

    With `whole_run` all instances of the type need a backup, also if each has data of its own.
    """
    word, _, pod = given.partition(":")
    if word != LATEST and not ids.SHORTEST <= len(given) < ID_LENGTH:
        return given  # a listing can take seconds
    body = api.get("backups").data
    if unread := ", ".join(body["unreadable"]):
        raise Trouble(f"Repository {unread} cannot be listed, so {given} is ambiguous. {_BY_ID}")
    listed = [*body["backups"], *body.get("incomplete", ())]
    if word != LATEST:
        return ids.expand(given, (each["id"] for each in listed))
    if moment and moment != LATEST:
        end = parse_time(moment).timestamp()
        listed = [each for each in listed if _manifest(each).get("ended", each["at"]) <= end]
    return _latest(api, sorted(listed, key=lambda each: -each["at"]), pod, whole_run)


def _latest(api: Connection, listed: Sequence[Json], pod: str, whole_run: bool) -> str:
    specs = api.get("definitions", "target").data["pods"]
    together = {e["type"] for e in specs if whole_run or e.get("min_serving_copies") is not None}
    chosen = [each for each in listed if pod in ("", each["instance"], _type(each))]
    owners = {_type(each) if _type(each) in together else each["instance"] for each in chosen}
    if len(owners) > 1:
        choices = ", ".join(f"{LATEST}:{name}" for name in sorted(owners))
        raise NotFound(f"Several pods have backups of their own data. Choose one of {choices}.")
    good = [each for each in listed if not _flaw(each)]
    for each in chosen:
        lacking = ", ".join(without_backup(each, good) if _type(each) in together else ())
        if why := _flaw(each) or (lacking and f"its run has no good backup of {lacking}"):
            output.warn(f"`{LATEST}` skips backup {each['id']} of {each['instance']}: {why}")
        elif other := other_installation(api, each):
            raise Refused(f"The newest backup has ANOTHER framework id, {other}. {_BY_ID}")
        else:
            return str(each["id"])
    raise NotFound(f"No good backup matches `{LATEST}`. {_BY_ID}")


def _flaw(backup: Json) -> str:
    flaws = {
        "it is incomplete": not backup.get("complete", True),
        "it is damaged": backup.get("damaged"),
        "this release cannot restore it": backup.get("unsupported"),
        "it failed its test restore": backup["verified"] is False,
        "a command failed, so it may lack data": _manifest(backup).get("failed_lines"),
    }
    return next((text for text, applies in flaws.items() if applies), "")


def _type(backup: Json) -> str:
    return str(backup["instance"].rpartition("-")[0])


def _manifest(backup: Json) -> Json:
    return backup.get("manifest") or {}


def other_installation(api: Connection, backup: Json) -> str:
    """Return the framework id that made the backup, or "" if it is the scheduler's or unknown."""
    made_by = _manifest(backup).get("installation")
    return made_by if made_by and made_by not in api.get("state", "frameworkId").data else ""


def of_run(found: Json, backups: Sequence[Json]) -> dict[str, Json]:
    """Return the backups of the same run as that one, by instance. `backups` are newest first."""

    def run(each: Json) -> tuple[object, ...]:
        return each["repository"], each["name"], each["run"], _manifest(each).get("installation")

    same = (each for each in reversed(backups) if run(each) == run(found))
    return {each["instance"]: each for each in (*same, found)}


def without_backup(found: Json, backups: Sequence[Json]) -> list[str]:
    """Return the instances that need a backup of the same run as that one, and have none."""
    manifest = _manifest(found)
    if not manifest or manifest["for_all"]:
        return []
    have = of_run(found, backups)
    names = (f"{_type(found)}-{index}" for index in range(manifest["count"]))
    return [name for name in names if name not in have]


def parse_time(moment: str) -> datetime:
    """Return the time as the scheduler will read it. Raises Refused."""
    try:
        found = datetime.fromisoformat(moment)
        return (found if found.tzinfo else found.replace(tzinfo=UTC)).astimezone(UTC)
    except ValueError, OverflowError:
        raise Refused(
            "Nothing was changed: expected a time such as 2026-11-24T07:30:00Z, or `latest`, found"
            f" {moment[:40]!r}. Names of zones are ambiguous: write an offset, as in"
            " 2026-11-24T16:30:00+09:00."
        ) from None
