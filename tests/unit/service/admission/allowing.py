"""Policies for tests."""

from holdfast.service.admission.commands import digest
from holdfast.service.admission.policy import Policy


def allowing(*commands):
    """Return the policy of a scheduler with `--allow-command` for each of these."""
    return Policy(allowed=frozenset(map(digest, commands)))
