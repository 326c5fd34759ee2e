"""Makes the connection to the scheduler from the options of the `holdfast` command."""

import os
from pathlib import Path

import click
from click.core import ParameterSource

from holdfast_cli.client.connection import DEFAULT_URL, Access, Connection, access_for
from holdfast_cli.earlier_releases.schedulers import AnyRelease


def connection_of(context: click.Context) -> Connection:
    """Return the scheduler that the root command's options name. Raises click.UsageError."""
    url, token, user, ca = (context.params[name] for name in ("url", "token", "user", "ca"))
    if ca and url.startswith("https:"):
        _check_authority(Path(ca))
    given = [name for name in ("token", "token_file", "user") if _is_typed(context, name)]
    if len(given) > 1:
        raise click.UsageError(f"give either --{' or --'.join(given).replace('_', '-')}")
    file = context.params["token_file"]
    if file and (given == ["token_file"] or not (given or token)):
        login = f"Write a valid token into {file}."
        access = Access(verify=ca, login=login, token_file=file)
        if Path(file).is_fifo():  # it can be read only once
            access = Access(headers=access.credentials(), verify=ca)
        return AnyRelease(url, access)
    if given == ["user"]:
        token = None  # the one of HOLDFAST_TOKEN is somebody else's
    if not (token or user) and url != DEFAULT_URL:
        from holdfast import local_clusters

        token = local_clusters.variables(url, os.environ).get("HOLDFAST_TOKEN")
    return AnyRelease(url, access_for(url, token, user, ca, os.environ))


def _is_typed(context: click.Context, option: str) -> bool:
    """Return whether the option is on the command line, and not from a variable."""
    return context.get_parameter_source(option) is ParameterSource.COMMANDLINE


def _check_authority(file: Path) -> None:
    from holdfast.inputs.pem import check_pem
    from holdfast.inputs.problems import InputError

    try:
        check_pem(file)
    except InputError as error:
        raise click.UsageError(f"--ca {error}") from None
