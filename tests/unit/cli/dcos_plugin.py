"""Runs the plugin as `dcos` does: with its own name first, and the variables of the cluster."""

import os
import subprocess
import sys
from types import SimpleNamespace
from unittest.mock import patch

from click.testing import CliRunner

from holdfast_cli import dcos


def _environment(variables):
    ours = {key: value for key, value in os.environ.items() if not key.startswith("DCOS_")}
    return {**ours, "DCOS_CLI_VERSION": "1.2.0", **variables}


def plugin(*argv, **variables):
    """Call the plugin's entry point in this process."""
    entry = SimpleNamespace(name="plugin", main=lambda **_: dcos.main())
    with (
        patch.dict(os.environ, _environment(variables), clear=True),
        patch.object(sys, "argv", ["plugin", *argv]),
    ):
        result = CliRunner().invoke(entry, catch_exceptions=False)
    return subprocess.CompletedProcess(argv, result.exit_code, result.stdout, result.stderr)


def plugin_process(*argv, **variables):
    """Run the plugin in a new interpreter, for tests of its encodings, warnings or logging."""
    command = [sys.executable, "-m", "holdfast_cli.dcos", *argv]
    return subprocess.run(command, env=_environment(variables), capture_output=True, text=True)
