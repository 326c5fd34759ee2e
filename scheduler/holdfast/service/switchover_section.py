"""Reads the `switchover` of an endpoint: the command with which a leader hands over."""

from collections.abc import Callable

from holdfast.inputs.section import Section
from holdfast.inputs.units import SECONDS
from holdfast.service import vocabulary
from holdfast.service.extra_model import SwitchoverSpec
from holdfast.service.task_section import read_template_file

TIMEOUT_SECONDS = 60
LEAST_SECONDS, MOST_SECONDS = 5, 3600


def read_switchover(
    endpoint: Section, read_template: Callable[[str], str]
) -> SwitchoverSpec | None:
    """Return the switchover of the endpoint, if it has one."""
    section = endpoint.child("switchover", vocabulary.SWITCHOVER)
    if section is None:
        return None
    if not endpoint.has("role"):
        endpoint.error("role", "is required with `switchover`: it tells whether the lead has moved")
    timeout = section.whole(
        "timeout", TIMEOUT_SECONDS, least=LEAST_SECONDS, most=MOST_SECONDS, unit=SECONDS
    )
    file = section.words("input") if section.has("input") else ""
    text = read_template_file(section, file, read_template, False, key="input") if file else ""
    return SwitchoverSpec(section.words("cmd"), timeout, file, text)
