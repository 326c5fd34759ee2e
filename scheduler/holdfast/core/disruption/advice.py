"""Phrases with which messages advise an operator on how to recover a failed pod instance."""

RECOVER_HINT = "`holdfast recover` shows the ways out"
"""Refers the operator to the ranked list of remedies, for a message that names no single remedy."""


def replace_command(name: str, has_disruption_check: bool) -> str:
    """Return the command line that starts the instance `name` anew with empty volumes.

    A *disruption check* is a URL or shell command in svc.yml that must approve each deliberate stop
    of an instance. The check is also asked about an instance that is down, and may refuse for that
    very reason. So with `has_disruption_check`, the text adds how to override the check.
    """
    command = f"`holdfast pod replace {name}`"
    if has_disruption_check:
        return f"{command} (with --force if its disruption check refuses)"
    return command
