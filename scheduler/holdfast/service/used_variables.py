"""Picks the variables of an environment that a svc.yml is read with."""

from collections.abc import Mapping
from pathlib import Path

from holdfast.service.failure_section import REPLACEMENT_SETTINGS
from holdfast.service.load import open_file
from holdfast.service.task_env import SETTING
from holdfast_executor.contract import mustache


def settings_of(svc_yml: Path, environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that a valid file names, and those that count without being named."""
    text, _ = open_file(svc_yml)
    used = mustache.names(text).union(REPLACEMENT_SETTINGS)
    return {
        name: value
        for name, value in environment.items()
        if name in used or name.startswith(SETTING)
    }
