"""Shell completion: `holdfast completion`, and names from the scheduler."""

from collections.abc import Callable, Sequence
from typing import Any

import click

from holdfast.ready_made import SvcYml
from holdfast_cli.contexts import store
from holdfast_cli.errors import Failure
from holdfast_cli.options import connection_of

VARIABLE = "_HOLDFAST_COMPLETE"
SHELLS = ("bash", "zsh", "fish")

_NO_SPACE = """\
_holdfast_words() {
    _holdfast_completion "$@"
    [[ ${COMPREPLY[0]-} != *= ]] || compopt -o nospace
}
complete -o nosort -F _holdfast_words holdfast"""
"""Wraps click's function: with a space after `-o NAME=`, the setting would get an empty value."""

_ZSH_ADD = "compadd -U -V unsorted -a completions"
_ZSH_NO_SPACE = (
    f"if [[ $completions[1] == *= ]]; then compadd -S '' -U -a completions; else {_ZSH_ADD}; fi"
)

Completer = Callable[[click.Context, click.Parameter, str], list[str]]


@click.command()
@click.argument("shell", type=click.Choice(SHELLS))
@click.pass_context
def completion(context: click.Context, shell: str) -> None:
    """Print a script for SHELL that completes commands, options and names.

    For bash: `eval "$(holdfast completion bash)"` in ~/.bashrc; zsh the same in ~/.zshrc; fish:
    `holdfast completion fish > ~/.config/fish/completions/holdfast.fish`.
    """
    from click.shell_completion import get_completion_class

    kind = get_completion_class(shell)
    assert kind is not None
    script = kind(context.find_root().command, {}, "holdfast", VARIABLE).source()
    click.echo(script.replace(_ZSH_ADD, _ZSH_NO_SPACE))
    if shell == "bash":
        click.echo(_NO_SPACE)


def completes(path: str) -> Completer:
    """Complete with the names listed at a path of the API."""

    def found(context: click.Context, _parameter: click.Parameter, begun: str) -> list[str]:
        listed = _asked(context, path) or ()
        names = [one if isinstance(one, str) else one["id"] for one in listed]
        return _beginning(begun, names)

    return found


def completes_instance(
    context: click.Context, _parameter: click.Parameter, begun: str
) -> list[str]:
    """Complete with the pod instances, also those that were never launched."""
    return _beginning(begun, _asked(context, "pod", all="true") or ())


def completes_replicated(
    context: click.Context, _parameter: click.Parameter, begun: str
) -> list[str]:
    """Complete with the replicated volumes, their instances and their pod types."""
    volumes = [each for each in _asked(context, "volumes") or () if "replicated" in each]
    names = (n for v in volumes for n in (v["pod"].rpartition("-")[0], v["pod"], v["id"]))
    return _beginning(begun, list(dict.fromkeys(names)))


def completes_snapshot(context: click.Context, parameter: click.Parameter, begun: str) -> list[str]:
    """Complete with the volumes and their snapshots."""
    listed = (_asked(context, "volumes", "snapshots") or {"snapshots": ()})["snapshots"]
    taken = [each["id"] for each in listed if each["state"] == "taken"]
    return completes("volumes")(context, parameter, begun) + _beginning(begun, taken)


def completes_drill(context: click.Context, _parameter: click.Parameter, begun: str) -> list[str]:
    """Complete with the drills of the service."""
    listed = (_asked(context, "drills", builtin="true") or {}).get("drills", ())
    return _beginning(begun, [each["name"] for each in listed if isinstance(each, dict)])


def completes_host(context: click.Context, _parameter: click.Parameter, begun: str) -> list[str]:
    """Complete with the machines."""
    listed = (_asked(context, "agents", of_all=True, builtin="true") or {}).get("agents", ())
    return _beginning(begun, sorted({each["host"] for each in listed if isinstance(each, dict)}))


def completes_service(context: click.Context, _parameter: click.Parameter, begun: str) -> list[str]:
    """Complete with the services of a scheduler of many."""
    listed = _asked(context, "multi", of_all=True) or ()
    return _beginning(begun, [each["service"] for each in listed])


def completes_context(_context: click.Context, _option: click.Parameter, begun: str) -> list[str]:
    """Complete with the contexts."""
    return _beginning(begun, store.names())


def completes_setting(context: click.Context, _parameter: click.Parameter, begun: str) -> list[str]:
    """Complete with the settings of the svc.yml that is named before, or else of the service."""
    from holdfast.service.load import open_file
    from holdfast.service.problems import ServiceError
    from holdfast.service.settings.section import declared_in

    # The option still lacks its value, so click has left the arguments unparsed.
    if given := context.params.get("svc_yml") or next(iter(context.args), None):
        try:
            text, _ = open_file(SvcYml().convert(given, None, context))
            names = list(declared_in(text).settings)
        except ServiceError, click.UsageError:
            return []
    else:
        listed = (_asked(context, "settings", builtin="true") or {}).get("settings", ())
        names = [each["name"] for each in listed if isinstance(each, dict)]
    return _beginning(begun, [f"{name}=" for name in names])


def completes_phase(context: click.Context, _parameter: click.Parameter, begun: str) -> list[str]:
    """Complete with the phases of the plan that is named before."""
    return _beginning(begun, [phase["name"] for phase in _phases(context)])


def completes_step(context: click.Context, _parameter: click.Parameter, begun: str) -> list[str]:
    """Complete with the steps of the plan and phase that are named before."""
    chosen = [one for one in _phases(context) if one["name"] == context.params.get("phase")]
    return _beginning(begun, [step["name"] for phase in chosen for step in phase["steps"]])


def _phases(context: click.Context) -> list[dict[str, Any]]:
    plan = context.params.get("plan", "deploy")  # `update` has no argument for it
    body = _asked(context, "plans", plan) or {"phases": []}
    phases: list[dict[str, Any]] = body["phases"]
    return phases


def _asked(context: click.Context, *path: str, of_all: bool = False, **query: str) -> Any:
    """What the scheduler says; None when there is none, as TAB is no place for messages."""
    try:
        api = context.obj or connection_of(context.find_root())
        api = api.of_scheduler() if of_all else api
        return api.get(*path, query=query, good=(200, 202, 417)).data
    except Failure, click.UsageError:
        return None


def _beginning(begun: str, names: Sequence[str]) -> list[str]:
    return [name for name in names if name.startswith(begun)]
