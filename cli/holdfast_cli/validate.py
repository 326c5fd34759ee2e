"""`holdfast validate`: checks a service definition without a scheduler."""

import json
from pathlib import Path

import click

from holdfast.inputs.problems import Problem
from holdfast_cli import definition, output, setting_options
from holdfast_cli.errors import EXIT_INVALID


@click.command()
@definition.svc_yml_argument
@definition.env_file_option
@setting_options.option
@output.json_option
@click.pass_context
def validate(
    context: click.Context,
    svc_yml: Path,
    env_file: Path | None,
    options: dict[str, str],
    as_json: bool,
) -> None:
    """Check the service definition SVC_YML for errors and for risks to its data.

    Also checks the scheduler's environment variables. Needs no running scheduler; `holdfast plan
    preview` asks one. Exits with 9 if there are errors, and with 0 if there are only warnings.
    """
    problems: list[Problem] = []
    variables = definition.environment(env_file, problems.append)
    wrong = list(setting_options.problems(svc_yml, options))
    problems += wrong or definition.problems_of(svc_yml, {**variables, **options})
    valid = definition.is_valid(problems)
    if as_json:
        body = {
            "valid": valid,
            "problems": definition.problems_body(svc_yml, problems),
        }
        click.echo(json.dumps(body, indent=2))
    else:
        definition.show_verdict(svc_yml, problems)
    context.exit(0 if valid else EXIT_INVALID)
