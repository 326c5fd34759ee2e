"""Words the advice to replace an instance, so that it says what the command needs."""

WAYS_OUT = "`holdfast recover` shows the ways out"
"""How a reason refers to the ranked remedies, instead of naming one of them."""


def replace_command(name: str, is_checked: bool) -> str:
    """Return the command that replaces an instance. A disruption check is asked also about one that
    is down, and may say no for that very reason."""
    command = f"`holdfast pod replace {name}`"
    return f"{command} (with --force if its disruption check refuses)" if is_checked else command
