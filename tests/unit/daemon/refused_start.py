"""Runs `holdfast-scheduler` in this process, for starts that end before they connect."""

import sys

import pytest
from click.testing import CliRunner

from holdfast.daemon import command


def started(folder, *words, **variables):
    """Return click's result, whose `output` has the log. The process keeps its own settings."""
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        patch.setattr(sys, "argv", ["holdfast-scheduler", *words])
        patch.setattr(command, "log_to_stderr", lambda: None)
        patch.setattr(command, "close_memory", lambda: None)
        patch.setattr(command.rendered, "add", lambda environment: None)
        return CliRunner().invoke(command.main, words, env=variables, catch_exceptions=False)
