"""`holdfast status`: everything about a service on one screen."""

import json
import shutil
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from time import sleep, time
from typing import Any

import click

from holdfast_cli.client.connection import Connection
from holdfast_cli.client.outage import reading
from holdfast_cli.display import conditions, output, paging, replicated
from holdfast_cli.display.addressing import addressed
from holdfast_cli.display.conditions import WIDTH, Body, coloured, folded
from holdfast_cli.errors import Failure, Trouble, Unreachable

INSTANCES, ENTRIES = 10, 4
"""So many instances fit on the screen, and so many entries of each other list."""

SERVICES = 50

CONDITION_LINES = 16
"""Beyond so many, further conditions are only named."""

TEXT_LINES = 8
"""A text that quotes much output of a task is cut in the middle."""

NARROWEST, NARROWEST_ZONE = 15, 5
"""A column is not cut below the width of an IPv4 address. Zones differ in their last letters."""

_LACKING = {"lost": "NONE LEFT", "some": "only of some instances"}
"""The words for a `coverage` of backups, the worst first."""

WATCH_SECONDS, ANSWER_SECONDS = 2.0, 10.0


@click.command()
@click.argument("service", required=False)
@click.option(
    "--all", "whole", is_flag=True, help="List all, not only 10 instances or 50 services."
)
@paging.options
@click.option("-w", "--watch", is_flag=True, help="Keep it up to date until Ctrl-C.")
@output.json_option
@click.pass_context
def status(
    context: click.Context,
    service: str | None,
    whole: bool,
    limit: int | None,
    offset: int,
    match: str,
    watch: bool,
    as_json: bool,
) -> None:
    """Show whether clients are served, and the conditions, instances, backups and endpoints.

    Exits with 0 if all is well, 11 if the service needs attention, and 6 if something is down
    or waits for you. With --watch and --json it prints a line for each change.

    For a scheduler started with --multi, shows a line for each service, unless you name a SERVICE.
    --match looks at names, states, roles, agents, zones and health.
    """
    api: Connection = context.obj
    if service is not None:
        api = api.named(service)
        context.find_root().params["service"] = service  # suggested commands need it as -s
    query = paging.chosen(None if whole or as_json else INSTANCES, limit, offset, match).query
    if "limit" in query:  # only the scheduler knows whether it has many services
        query["services"] = str(SERVICES if limit is None else limit)
    if watch:
        _watch(api, query, as_json)
        return
    reply = conditions.ask(api, "status", query)
    if as_json:
        output.show_json(reply)
    else:
        click.echo("\n".join(screen(reply.data)))
    context.exit(conditions.exit_code(reply.data))


def _watch(api: Connection, query: dict[str, str], as_json: bool) -> None:
    """Never leave a former status on the screen as if it were the present one."""
    api.read_seconds = ANSWER_SECONDS
    redraws, before, lost = sys.stdout.isatty() and not as_json, None, None
    while True:
        try:
            with reading():
                body = conditions.ask(api, "status", query).data
                lines = list(screen(body))
        except Failure as error:
            if before is None and not isinstance(error, Unreachable | Trouble):
                raise
            lost = lost or time()
            unknown = f"The status is not known since {output.moment(lost)}"
            lines = [coloured(unknown, "error"), *folded(error.format_message(), WIDTH)]
            body, state = (
                {"verdict": None, "since": lost, "message": error.format_message()},
                type(error).__name__,
            )
        else:
            lost, state = None, json.dumps(_lasting(body))
        if redraws:
            click.echo("\x1b[H\x1b[2J" + "\n".join(_top(lines)), color=True)
        elif state != before:
            click.echo(json.dumps(body) if as_json else "\n".join([*lines, ""]))
        before = state
        sleep(WATCH_SECONDS)


def _top(lines: list[str]) -> list[str]:
    """Return what the terminal has room for, so that the verdict does not scroll away."""
    room = max(shutil.get_terminal_size().lines - 1, 2)
    if len(lines) <= room:
        return lines
    return [*lines[: room - 1], f"... and {len(lines) - room + 1} lines more"]


def _lasting(value: Any) -> Any:
    """Return the answer without what changes with the time alone."""
    if isinstance(value, list):
        return [_lasting(each) for each in value]
    if isinstance(value, dict):
        passing = ("at", "text", "since", "rate", "seconds_left", "figures")
        return {key: _lasting(each) for key, each in value.items() if key not in passing}
    return value


def screen(body: Body) -> Iterator[str]:
    """Yield the lines for a service, or for a framework of many."""
    if served := body.get("availability"):  # since 0.17.0
        yield from (coloured(line, served["state"]) for line in folded(served["text"], WIDTH))
    summary, moment = body["summary"], output.moment(body["at"])
    room = WIDTH - len(summary) - len(moment)
    if room > 1:
        yield f"{coloured(summary, body['verdict'])}{' ' * room}{moment}"
    else:
        yield from (coloured(line, body["verdict"]) for line in folded(summary, WIDTH))
        yield moment
    yield from _warnings(body)
    yield from _conditions(body)
    if "services" in body:
        yield from _services(body)
        return
    yield from _instances(body)
    yield from _section("Storage", map(replicated.in_one_line, body.get("storages", ())))
    backups = [_backup(each, body["at"]) for each in body["backups"]]
    entries = list(_some(backups, "holdfast backup runs"))
    if without := body.get("without_backups"):  # before 0.7.0 a scheduler does not tell
        pods, why = ", ".join(without), "svc.yml has no `backups` for its volumes"
        if setting := body.get("backup_setting"):
            why = f"to turn them on, name a repository: `holdfast update start -o {setting}=NAME`"
        entries.append(
            f"none runs in {pods}: data there is saved only if a backup above reads it"
            if backups  # a `command` can read the data of other pods, as a client does
            else f"none of {pods}: {why}"
        )
    yield from _section("Backups", entries)
    restored = [text for each in body["backups"] for text in each.get("restored", ())]
    yield from _section("Restores", _some(restored, "holdfast status --json"))
    plans = [f"{each['plan']}: {each['text']}" for each in body.get("triggers", ())]
    yield from _section("Plans", _some(plans, "holdfast plan list"))
    if "drills" in body:
        from holdfast_cli.operate.drills.words import in_status

        yield from _section("Drills", in_status(body["drills"], body["at"]))
    work = [each["text"] for each in body["work"]]
    yield from _section("In progress", _some(work, "holdfast status --json"))
    yield from _section("Connect", _ways_to_connect(body))


def _warnings(body: Body, service: str = "") -> Iterator[str]:
    for text in _served(body).get("warnings", ()):
        yield ""
        for line in folded(f"Warning: {service}{text}.", WIDTH, "", "  "):
            yield coloured(line, "warning")


def _served(body: Body) -> Body:
    return body.get("availability") or {}


def _conditions(body: Body) -> Iterator[str]:
    """Yield all if they fit. Otherwise yield one subject of each code, since a milder one may be
    the cause of the worst, and only name the codes for which there is no room."""
    body = conditions.without_repeats(body)
    whole = list(conditions.lines(body, conditions.SHOWN_OF_A_CODE, WIDTH, TEXT_LINES))
    if len(whole) <= CONDITION_LINES:
        yield from whole
        return
    left = dict(body["counts"])
    room = CONDITION_LINES
    for code in dict.fromkeys(each["code"] for each in body["conditions"]):
        its = {**body, "conditions": [e for e in body["conditions"] if e["code"] == code]}
        found = list(conditions.lines(its, 1, WIDTH, TEXT_LINES))
        if len(found) > room and room < CONDITION_LINES:
            break
        yield from found
        room -= len(found)
        del left[code]
    if left:
        codes = ", ".join(code if n == 1 else f"{code} ({n})" for code, n in left.items())
        yield ""
        yield from folded(f"Also: {codes}. `holdfast conditions` explains all.", WIDTH, "", "  ")


def _ready(body: Body) -> str:
    return ", ".join(f"{pod['type']} {pod['ready']} of {pod['count']}" for pod in body["pods"])


def _instances(body: Body) -> Iterator[str]:
    if not body["pods"] and not body["instances"]:
        return
    yield ""
    if body["pods"]:
        yield from folded(f"Ready: {_ready(body)}", WIDTH, "", "  ")
    rows = [
        (
            each["name"],
            each["state"],
            "yes" if each["ready"] else "no",
            each["role"] or "-",
            each["zone"] or "-",
            each["agent"] or "-",
            _fullest(each["volumes"]),
        )
        for each in body["instances"]
    ]
    headings = ("instance", "state", "ready", "role", "zone", "agent", "volume")
    table = list(_table(headings, rows, ("volume", "agent", "zone")))
    yield from table
    volumes = (volume for each in body["instances"] for volume in each["volumes"])
    measured = [each["used_as_of"] for each in volumes if each.get("used_as_of")]
    if measured and "VOLUME" in table[0]:
        yield f"* last measured up to {output.age(body['at'] - min(measured))} ago"
    if body["left_out"]:
        yield from _rest(body["left_out"], body.get("states", {}))


def _rest(left_out: int, counts: Mapping[str, int]) -> Iterator[str]:
    """Tell of what is not listed. The `counts` are of all; before 0.16.0 there are none."""
    yield f"and {left_out} more: `holdfast status --all` lists all"
    if len(counts) > 1:
        words = ", ".join(f"{number} {word}" for word, number in counts.items())
        yield from folded(f"In all: {words}", WIDTH, "", "  ")


def _fullest(volumes: Sequence[Body]) -> str:
    """Return the use of the volume that is fullest, with an asterisk if a use is outdated."""
    if not volumes:
        return "-"
    fullest = max(volumes, key=_filled)
    size, used = fullest["size_mb"], fullest["used_mb"]
    share = "?" if used is None else f"{_filled(fullest):.0%}"
    mark = "*" if any(each.get("used_as_of") for each in volumes) else ""
    return f"{share} of {_size(size)}{mark}{f' +{len(volumes) - 1}' if volumes[1:] else ''}"


def _filled(volume: Body) -> float:
    return float(volume.get("filled", (volume["used_mb"] or 0) / (volume["size_mb"] or 1)))


def _size(megabytes: float) -> str:
    for unit, each in (("TB", 1024**2), ("GB", 1024)):
        if megabytes >= each:
            return f"{round(megabytes / each, 1):g} {unit}"
    return output.megabytes(megabytes)


def _table(
    headings: Sequence[str], rows: Sequence[Sequence[str]], spare: Sequence[str]
) -> Iterator[str]:
    """Yield a table within the width, without columns that have no value. Only `spare` columns are
    cut, and then left out, in their order: a name or state that is cut would mislead."""
    columns = {
        heading: [heading.upper(), *(row[number] for row in rows)]
        for number, heading in enumerate(headings)
        if any(row[number] != "-" for row in rows)
    }
    widths = _fitted({name: max(map(len, cells)) for name, cells in columns.items()}, spare)
    for number, cells in enumerate(zip(*(columns[name] for name in widths), strict=True)):
        line = "  ".join(map(_cell, widths, cells, widths.values(), strict=True)).rstrip()
        yield line if number else click.style(line, bold=True)


def _cell(heading: str, text: str, width: int) -> str:
    if len(text) <= width:
        return text.ljust(width)
    return f"~{text[1 - width :]}" if heading == "zone" else f"{text[: width - 1]}~"


def _fitted(widths: dict[str, int], spare: Sequence[str]) -> dict[str, int]:
    fitted, spare = dict(widths), [name for name in spare if name in widths]
    while spare and sum(fitted.values()) + 2 * (len(fitted) - 1) > WIDTH:
        wide = [n for n in spare if fitted[n] > (NARROWEST_ZONE if n == "zone" else NARROWEST)]
        if not wide:
            return _fitted({n: width for n, width in widths.items() if n != spare[0]}, spare)
        fitted[max(wide, key=fitted.__getitem__)] -= 1
    return fitted


def _section(heading: str, entries: Iterable[str]) -> Iterator[str]:
    for number, entry in enumerate(entries):
        if not number:
            yield ""
        yield from folded(entry, WIDTH, f"{'' if number else f'{heading}:':13}", " " * 15)


def _last_of(backups: Sequence[Body], now: float) -> str:
    """Return the age of the oldest of these backups, or else what lacks."""
    made = [each["last_backup"] for each in backups]
    if all(made):
        return f"{output.age(now - min(made))} ago"
    coverage = {each.get("coverage") for each in backups}  # 0.5.0 tells none
    none = "PAUSED" if any(map(_is_paused, backups)) else "none yet"
    return next((words for kind, words in _LACKING.items() if kind in coverage), none)


def _is_paused(backup: Body) -> bool:
    return bool(backup["schedule"]) and not backup["next_backup"]


def _backup(backup: Body, now: float) -> str:
    following, tested = backup["next_backup"], backup["last_test_restore"]
    told = _last_of([backup], now)
    told += f", next in {output.age(following - now)}" if following else ""
    told += ", PAUSED" if backup["last_backup"] and _is_paused(backup) else ""
    if backup.get("coverage") == "lost":  # a test restore says nothing of a backup that is gone
        return f"{backup['name']}: {told}"
    if tested is None:
        told += "; no test restore yet"
    else:
        result = "passed" if backup["test_restore_passed"] else "FAILED"
        told += f"; test restore {result} {output.age(now - tested)} ago"
    if not backup.get("has_verify", True):
        told += "; svc.yml has no `verify` for it"
    return f"{backup['name']}: {told}"


def _some(entries: Sequence[str], command: str) -> Sequence[str]:
    if len(entries) <= ENTRIES + 1:
        return entries
    return [*entries[:ENTRIES], f"and {len(entries) - ENTRIES} more: `{command}`"]


def _ways_to_connect(body: Body) -> Iterator[str]:
    if clients := body["clients"]:
        connect = addressed("`holdfast connect").removeprefix("`")
        yield f"{connect} [{' | '.join(clients)}]" if clients[1:] else connect
    yield from _some([_endpoint(each) for each in body["endpoints"]], "holdfast endpoints")


def _endpoint(endpoint: Body) -> str:
    shown = endpoint["addresses"][:3]
    more = f" and {endpoint['count'] - len(shown)} more" if endpoint["count"] > len(shown) else ""
    doubt = "none is ready; clients still get " if shown and endpoint.get("ready") == 0 else ""
    if 0 < endpoint.get("ready", 0) < endpoint["count"]:
        more += f" ({endpoint['ready']} of them ready)"
    return f"{endpoint['name']}: {doubt}{', '.join(shown) or 'no address now'}{more}"


def _services(body: Body) -> Iterator[str]:
    yield ""
    if not body["services"] and not body.get("left_out"):
        yield "There is no service yet. To add one, type `holdfast service add SVC_YML`."
        return
    order = ("critical", "failing", "attention", "changing", "healthy", "uninstalled")
    services = sorted(body["services"], key=lambda each: order.index(each["verdict"]))
    headings = ("service", "clients", "health", "ready", "leader", "backup", "conditions")
    rows = [_service(each) for each in services]
    yield from _table(headings, rows, ("backup", "leader", "conditions"))
    if body.get("left_out"):
        yield from _rest(body["left_out"], body["verdicts"])
    affected = [each for each in services if _served(each).get("state", "serving") != "serving"]
    texts = [f"{each['service']}: {_served(each)['text']}" for each in affected]
    yield from _section("Clients", _some(texts, "holdfast status SERVICE"))
    for each in services:
        yield from _warnings(each, f"{each['service']}: ")
    if any(each["conditions"] for each in services):
        yield "\n`holdfast conditions` explains the conditions."


def _service(body: Body) -> tuple[str, ...]:
    ready, count = (sum(pod[key] for pod in body["pods"]) for key in ("ready", "count"))
    codes = list(body["counts"])
    no_backups = "none" if body.get("without_backups") else "-"
    return (
        body["service"],
        _served(body).get("state", "-"),
        body["verdict"],
        f"{ready} of {count}" if body["pods"] else "-",
        ",".join(dict.fromkeys(filter(None, body["leaders"].values()))) or "-",
        _last_of(body["backups"], body["at"]) if body["backups"] else no_backups,
        f"{codes[0]}{f' +{len(codes) - 1}' if codes[1:] else ''}" if codes else "-",
    )
