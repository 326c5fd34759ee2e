"""`holdfast validate`: checks a service definition without a scheduler."""

import json
import time
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from holdfast.inputs.problems import Problem
from holdfast_cli.admin import compliance
from holdfast_cli.display import output
from holdfast_cli.errors import EXIT_INVALID
from holdfast_cli.start import definition, setting_options

if TYPE_CHECKING:
    from holdfast.service.load import Definition


@click.command()
@definition.svc_yml_argument
@definition.env_file_option
@setting_options.option
@click.option(
    "--policy",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="Also check against this policy of a scheduler, and the rules for containers.",
)
@compliance.format_option
@output.json_option
@click.pass_context
def validate(
    context: click.Context,
    svc_yml: Path,
    env_file: Path | None,
    options: dict[str, str],
    policy: Path | None,
    form: str | None,
    as_json: bool,
) -> None:
    """Check the service definition SVC_YML for errors and for risks to its data.

    Also checks the scheduler's environment variables. Needs no running scheduler; `holdfast update
    diff` asks one. Exits with 9 if there are errors, and with 0 if there are only warnings. With
    --policy it exits with 9 if a guardrail refuses the definition, and with 12 if another rule
    fails.
    """
    form = compliance.chosen_format(form, as_json)
    if policy is None and form not in (compliance.TABLE, compliance.JSON):
        raise click.UsageError(f"--format {form} needs --policy")
    problems: list[Problem] = []
    variables = definition.environment(env_file, problems.append)
    found, own = None, list(setting_options.problems(svc_yml, options))
    if not own:
        found, own = definition.checked(svc_yml, {**variables, **options})
    problems += own
    report: dict[str, Any] = {}
    of_policy: Sequence[Problem] = ()
    if policy is not None:
        report, of_policy, refused = _judged(svc_yml, found, problems, policy)
        problems += refused
    valid = definition.is_valid([*problems, *of_policy])
    if form == compliance.JSON:
        listed = definition.problems_body(svc_yml, [*problems, *of_policy])
        click.echo(json.dumps({"valid": valid, "problems": listed, **report}, indent=2))
    elif form != compliance.TABLE:
        compliance.show_report(report, form)
    else:
        definition.show_verdict(svc_yml, problems)
        if policy is not None and of_policy:
            definition.show_verdict(policy, of_policy)
        if report and found is not None and definition.is_valid(of_policy):  # else it repeats them
            click.echo()
            compliance.show_report(report, form)
    context.exit(EXIT_INVALID if not valid else compliance.exit_code(report) if report else 0)


def _judged(
    svc_yml: Path, found: Definition | None, problems: list[Problem], file: Path
) -> tuple[dict[str, Any], Sequence[Problem], Iterable[Problem]]:
    """Return the report, the problems of the policy's file, and what its guardrails refuse."""
    from holdfast.compliance.definition import judge_definition, refusals
    from holdfast.compliance.report import Scope, make_report
    from holdfast.service.policy.model import NO_POLICY
    from holdfast.service.policy.near_misses import near_misses
    from holdfast.service.policy.read import BadPolicy, read_policy

    try:
        policy, of_policy = read_policy(file)
    except BadPolicy as error:
        policy, of_policy = NO_POLICY, error.problems
    of_policy = (*of_policy, *near_misses(policy, [found.spec.name] if found else []))
    judged = judge_definition(str(svc_yml), found, problems, policy, of_policy)
    report = make_report(judged.name, Scope.DEFINITION, [judged], policy, time.time())
    return report, of_policy, refusals(judged)
