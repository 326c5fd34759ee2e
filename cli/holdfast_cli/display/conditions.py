"""Prints the conditions of an answer, and tells the exit code for its verdict."""

import textwrap
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

import click

from holdfast.printed_commands import of_its_service
from holdfast_cli.client import clock
from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.display import addressing, output, paging
from holdfast_cli.errors import EXIT_ATTENTION, EXIT_TROUBLE, NotFound, Trouble

Body = Mapping[str, Any]

WIDTH = 80
SHOWN_OF_A_CODE = 3

_COLOURS = {
    **dict.fromkeys(("healthy", "serving"), "green"),
    **dict.fromkeys(("info", "changing", "uninstalled", "starting"), "cyan"),
    **dict.fromkeys(("warning", "attention", "degraded", "unknown"), "yellow"),
    **dict.fromkeys(("error", "failing", "critical", "impaired", "outage"), "red"),
}
_EXIT_CODES = {"attention": EXIT_ATTENTION, "failing": EXIT_TROUBLE, "critical": EXIT_TROUBLE}


def exit_code(body: Body) -> int:
    """Return the exit code for the verdict. A scheduler before 0.5.0 has none."""
    return _EXIT_CODES.get(body.get("verdict", ""), 0)


def coloured(text: str, word: str) -> str:
    """Return the text in the colour of that severity, verdict or availability."""
    return click.style(text, fg=_COLOURS.get(word), bold=True)


def show(body: Body, *, all_of_them: bool = False) -> None:
    """Print the conditions, and then the notes that are none."""
    for line in lines(without_repeats(body), most=None if all_of_them else SHOWN_OF_A_CODE):
        click.echo(line)
    told = {each["text"] for each in body.get("conditions", ())}
    for note in body.get("notes", ()):
        if note not in told:
            click.echo(f"\n{note}")


def without_advice(body: Body, commands: Collection[str]) -> Body:
    """Return the answer with conditions that do not advise these commands, whose output the
    operator has just read."""
    found = [
        {**each, "command": ""} if each["command"] in commands else each
        for each in body.get("conditions", ())
    ]
    return {**body, "conditions": found}


def without_repeats(body: Body) -> Body:
    """Return the answer with each reason once.

    `too-many-down` of an only instance quotes that instance's own condition, because an alert may
    show it alone. In a list, the quoted one refers to it instead.
    """
    quoting: list[Body] = []
    found = []
    for each in body.get("conditions", ()):
        is_quoted = any(
            other["service"] == each["service"] and other["text"].endswith(f": {each['text']}")
            for other in quoting
        )
        text = f"{each['instance']}: see too-many-down above" if is_quoted else each["text"]
        found.append({**each, "text": text})
        if each["code"] == "too-many-down":
            quoting.append(each)
    return {**body, "conditions": found}


def lines(
    body: Body, most: int | None, width: int | None = None, longest: int | None = None
) -> Iterator[str]:
    """Yield a paragraph for each code and severity, with `most` subjects and the `longest` so many
    lines for each. Without a `width`, lines are folded only on a terminal."""
    groups: dict[tuple[str, str], list[Body]] = {}
    for each in body.get("conditions", ()):
        groups.setdefault((each["code"], each["severity"]), []).append(each)
    listed = Counter(each["code"] for each in body.get("conditions", ()))
    mildest = dict(groups.keys())  # the worst are listed first
    advised: set[tuple[str, str]] = set()
    now, width = body.get("at") or clock.now(), width or output.console().width
    for (code, severity), group in groups.items():
        shown = group[:most]
        more = len(group) - len(shown)
        if severity == mildest[code]:
            more += body["counts"].get(code, 0) - listed[code]
        age = output.age(now - min(each["since"] for each in group))
        yield ""
        yield f"{coloured(severity.upper(), severity)} {code}, for {age}"
        # In the whole list, each subject that needs another command has it below its text.
        own = most is None and len({each["command"] for each in shown}) > 1
        for each in shown:
            service = f"{each['service']}: " if "services" in body and each["service"] else ""
            yield from _cut(folded(f"{service}{each['text']}", width, "  ", "    "), longest)
            ways = each["service"], str(each.get("remedies"))
            if each.get("remedies") and ways not in advised:
                advised.add(ways)
                yield from _remedies(each["remedies"], width)
            yield from _command(each, "    ") if own else ()
        if more > 0:
            yield f"  and {more} more: `holdfast conditions` lists all"
        if severity != "info":
            yield from folded(group[0]["data"], width, "  ", "    ")
        yield from () if own else _command(group[0], "  ")


def with_services(body: Body) -> Body:
    """Return the answer of a framework of many, with commands that name their service. A scheduler
    before 0.18.0 leaves that out."""
    found = [of_its_service(each) for each in body.get("conditions", ())]
    return {**body, "services": (), "conditions": found}


def _cut(found: list[str], longest: int | None) -> list[str]:
    """Keep the subject at the start, and the end, where an error message has its cause."""
    if longest is None or len(found) <= longest:
        return found
    return [
        *found[:2],
        "    ... (`holdfast conditions` shows the whole text)",
        *found[3 - longest :],
    ]


def _remedies(remedies: Sequence[Body], width: int) -> Iterator[str]:
    """Yield the numbered ways out. A command is never folded, so that it can be copied."""
    yield "  Ways out, best first:"
    for number, each in enumerate(remedies, 1):
        text = f"{each['text']}:" if each["command"] else f"{each['text']}."
        yield from folded(text, width, f"    {number}. ", "       ")
        if each["command"]:
            yield f"         {each['command']}"


def _command(condition: Body, indent: str) -> Iterator[str]:
    if condition["command"]:
        yield f"{indent}Type: {click.style(condition['command'], bold=True)}"


def ask(api: Connection, path: str, query: Mapping[str, str] | None = None) -> Reply:
    """Send a GET to a route that has conditions. Raises Trouble if the scheduler is too old."""
    try:
        return api.get_built_in(path, query=query)
    except NotFound:
        health = api.get("health", good=(*range(200, 209), 500, 503))
        if "verdict" in health.data:
            raise
    raise Trouble(
        f"The scheduler at {api.url} is older than 0.5.0, and reports no conditions. Type"
        " `holdfast health` and `holdfast pod status`, or upgrade the scheduler."
    )


def folded(text: str, width: int, first: str = "", rest: str = "") -> list[str]:
    """Return the text in lines. A command in backquotes stays in one, so that it can be copied."""
    parts = addressing.addressed(text).split("`")
    parts[1::2] = [
        each.replace(" ", "\0") if len(each) < width - 8 else each for each in parts[1::2]
    ]
    found = textwrap.wrap(
        "`".join(parts), width, initial_indent=first, subsequent_indent=rest, break_on_hyphens=False
    )
    return [line.replace("\0", " ") for line in found]


@click.command("conditions")
@paging.options
@output.json_option
@click.pass_context
def conditions_command(
    context: click.Context, limit: int | None, offset: int, match: str, as_json: bool
) -> None:
    """List all that needs a person or is under way. Exits as `holdfast status` does.

    --limit and --offset apply to each code. --match looks at codes, severities and subjects.
    """
    reply = ask(context.obj, "conditions", paging.Page(limit, offset, match).query)
    body = reply.data
    if as_json:
        output.show_json(reply)
    else:
        click.echo(coloured(body["summary"], body["verdict"]))
        many = any(each["service"] not in ("", body["service"]) for each in body["conditions"])
        show(with_services(body) if many else body, all_of_them=True)
    context.exit(exit_code(body))
