"""An operator's shell, into which the commands of the manual are pasted."""

import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

from holdfast import __version__
from tests.releases.install import PRESENT, ROOT


class Shell:
    """Runs commands in a checkout. `addresses` has what stands for each address of the page."""

    def __init__(self, folder):
        self.checkout, self._bin = folder / "checkout", folder / "bin"
        self.checkout.mkdir()
        self._bin.mkdir()
        self.addresses = {}
        self.variables = {}
        self.profile = ""
        self.command_line = PRESENT

    def add_program(self, name, script, *arguments):
        """Put one of the stand-ins beside this file into PATH."""
        words = map(str, [sys.executable, "-P", Path(__file__).with_name(script), *arguments])
        _script(self._bin / name, f'exec {shlex.join(words)} "$@"')

    def check_out(self, files, version=__version__):
        """Move the checkout to this code. Its build has these `files`, named for `version`."""
        known = {
            kind: (str(file.path), file.path.name.replace(__version__, version), file.sha256)
            for kind, file in files.items()
        }
        self.add_program("package", "package_command.py", json.dumps(known))
        _script(self.checkout / "package", f'PYTHONPATH={ROOT}/universe-package exec package "$@"')
        self.run(f"rm -rf services deploy && ln -s {ROOT}/services {ROOT}/deploy .")

    def substituted(self, text):
        examples = "|".join(map(re.escape, self.addresses))
        return re.sub(examples, lambda found: str(self.addresses[found[0]]), text)

    def attempt(self, commands):
        """Run the commands until one fails, and return the finished process."""
        path = os.pathsep.join(map(str, [self._bin, self.command_line.bin, os.environ["PATH"]]))
        environment = {"PATH": path, "HOME": str(self.checkout.parent), **self.variables}
        script = self.profile + self.substituted(commands)
        return subprocess.run(
            ["timeout", "300", "bash", "-e", "-o", "pipefail", "-c", script],
            cwd=self.checkout,
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
        )

    def run(self, commands):
        """Return what the commands print; all must succeed."""
        done = self.attempt(commands)
        print(f"$ {commands}\n{done.stdout}{done.stderr}")
        assert done.returncode == 0, f"{commands}\n{done.stdout}{done.stderr}"
        return done.stdout


def _script(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
