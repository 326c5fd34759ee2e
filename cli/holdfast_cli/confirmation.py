"""`--confirm NAME` and `--dry-run`, for all commands that stop, move or destroy something.

A dry run ends before the request that would change something. It is no parameter of that request,
because a scheduler of an earlier release would ignore the parameter.
"""

import shlex
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import pairwise
from typing import Any, NoReturn, TypeVar

import click

from holdfast_cli import ids
from holdfast_cli.admin.version import ARGUMENTS
from holdfast_cli.client.connection import Connection
from holdfast_cli.display import output

F = TypeVar("F", bound=Callable[..., Any])

PROGRAM = f"{__name__}.program"
"""The key in `Context.meta` of the words that start the program, if not `holdfast`."""


def _keep(context: click.Context, option: click.Parameter, value: object) -> None:
    context.meta[option.opts[0]] = value


dry_run_option = click.option(
    "--dry-run",
    is_flag=True,
    expose_value=False,
    callback=_keep,
    help="Show what would happen, and change nothing.",
)


def confirm_option(help: str) -> Callable[[F], F]:
    return click.option(
        "--confirm", metavar="NAME", multiple=True, expose_value=False, callback=_keep, help=help
    )


def options(name: str) -> Callable[[F], F]:
    """Add --confirm and --dry-run. `name` tells the help what NAME is."""
    return lambda command: confirm_option(f"Do not ask. NAME is {name}.")(dry_run_option(command))


yes_option = click.option("--yes", is_flag=True, hidden=True)
"""The confirmation without a name, which scripts for earlier releases use."""


def is_dry_run() -> bool:
    return bool(click.get_current_context().meta.get("--dry-run"))


def given() -> list[str]:
    """Return the names of all --confirm options. One option can have several, with commas."""
    values = click.get_current_context().meta.get("--confirm", ())
    return [name for value in values for name in value.split(",")]


def is_needed(old_option: object) -> bool:
    """Return whether to call `ask`: always, unless only an option like --yes was given."""
    return not old_option or is_dry_run() or bool(given())


def can_ask() -> bool:
    """Return whether a command that scripts run without --confirm may ask a person first."""
    return output.is_for_people() and output.is_at_terminal() and not given() and not is_dry_run()


def check(*names: str, also: Sequence[str] = ()) -> None:
    """Raise UsageError if --confirm has a name that is not among `names` and `also`."""
    if wrong := [each for each in given() if each not in (*names, *also)]:
        refuse(f"--confirm {wrong[0]!r} does not name what is at stake", *names)


def refuse(why: str, *names: str) -> NoReturn:
    raise click.UsageError(f"{why}. Nothing was changed. {how(*names)}")


def end_dry_run(explanation: str | Callable[[], str], *names: str) -> None:
    """In a dry run, print what would happen and end the command. `names` would confirm it."""
    if not is_dry_run():
        return
    text = explanation if isinstance(explanation, str) else explanation()
    text = "\n".join((text, *_files_at_risk()))
    if not output.is_for_people():
        output.show_document({"dry_run": True, "message": text, "confirm": names})
    else:
        click.echo(f"{text}\nDry run: nothing was changed.")
        click.echo(f"The scheduler's safety checks can still refuse the command. {how(*names)}")
    raise click.exceptions.Exit


def _files_at_risk() -> Iterator[str]:
    """Yield the scheduler's warnings of files that a stop would erase."""
    api = click.get_current_context().find_object(Connection)
    for each in api.conditions() if api else ():
        if (each["code"], each["severity"]) == ("data-outside-volume", "warning"):
            yield f"Warning: {each['text']}. {each['data']}"


def ask(explanation: str, question: str, name: str, *also: str, by_name: bool = False) -> None:
    """Return if --confirm has the `name` or a person agrees, and otherwise end the command.

    `also` are other spellings of the name. With `by_name` the person must type the name, because
    something is lost for good.
    """
    check(name, also=also)
    end_dry_run(explanation, name)
    if given():
        click.echo(explanation, err=True)
        return
    with asking(name):
        click.echo(explanation)
        if by_name and typed(question) != name:
            leave("The name does not match. ")
        if not by_name and not click.confirm(question):
            leave()


def ask_for_ids(explanations: Mapping[str, str], question: str) -> None:
    """Do as `ask` with `by_name` for each of several ids. A unique prefix confirms an id."""
    named = {ids.expand(each, explanations) for each in given()}
    if named and named != set(explanations):
        refuse("--confirm must name each id of the command, and no other", *explanations)
    text = "\n".join(explanations.values())
    end_dry_run(text, *explanations)
    if named:
        click.echo(text, err=True)
        return
    with asking(*explanations):
        for id_, explanation in explanations.items():
            click.echo(explanation)
            if ids.expand(typed(question), explanations) != id_:
                leave("The id does not match. ")


@contextmanager
def asking(*names: str) -> Iterator[None]:
    """Surround questions. If nobody can answer them, print the command with these names."""
    if not output.is_for_people():
        refuse("--json asks nothing", *names)
    try:
        yield
    except click.Abort:
        if not sys.stdin.isatty():
            click.echo(f"\nNobody answered. Nothing was changed. {how(*names)}", err=True)
        raise


def typed(question: str) -> str:
    return str(click.prompt(question, default="", show_default=False)).strip()


class Declined(click.exceptions.Exit):
    """The user has not agreed."""


def leave(why: str = "") -> NoReturn:
    """End the command because the user has not agreed."""
    click.echo(f"{why}Nothing was changed.")
    raise Declined(1)


def pin(word: str, meaning: str) -> None:
    """Let `how` print what an argument such as `latest` means now, because that can change."""
    context = click.get_current_context()
    params = (*context.command.params, *context.find_root().command.params)
    options = (each for each in params if isinstance(each, click.Option) and not each.is_flag)
    with_value = {name for each in options for name in each.opts}
    context.meta[ARGUMENTS] = tuple(
        meaning if each == word and before not in with_value else each
        for before, each in pairwise(("", *context.meta.get(ARGUMENTS, ())))
    )


def how(*names: str) -> str:
    """Return a sentence with the running command as it goes ahead, confirmed by these names."""
    context = click.get_current_context()
    confirm = [word for name in names for word in ("--confirm", name)]
    if names and (service := context.meta.get(output.SERVICE)):
        confirm = ["-s", service, *confirm]
    words, rest = [], iter(context.meta.get(ARGUMENTS, ()))
    for word in rest:
        if word == "--confirm":
            next(rest, None)
        elif word != "--dry-run" and not word.startswith("--confirm="):
            words.append(word)
    # Credentials and settings can be secret, and settings can also come from the shell.
    is_private = any(word.partition("=")[0] in ("--token", "--user") for word in words)
    has_settings = "env_file" in context.params or context.params.get("parameters")
    if words and not (is_private or has_settings or "--" in words):
        program = context.meta.get(PROGRAM, ["holdfast"])
        return f"To go ahead, type:\n    {shlex.join([*program, *words, *confirm])}"
    changes = ["without --dry-run"] if is_dry_run() else []
    if names or not changes:
        changes.append(f"with {shlex.join(confirm)}" if names else "without --confirm")
    return f"To go ahead, repeat the command {' and '.join(changes)}."
