"""An operator's shell, into which the commands of docs/upgrading.md are pasted."""

import os
import re
import shlex
import subprocess
import sys
import textwrap
from pathlib import Path

from tests import collecting
from tests.packaging import builds
from tests.releases.install import PRESENT, ROOT

PAGE = ROOT / "docs" / "upgrading.md"


def blocks(heading):
    """Return the blocks of commands between this heading and the next."""
    (section,) = collecting.matches(rf"(?ms)^#+ {re.escape(heading)}\n(.*?)^#", PAGE.read_text())
    found = collecting.matches(r"(?m)(?<=\n\n)(?:^    .*\n)+", f"\n{section}")
    return [textwrap.dedent(block) for block in found]


class Shell:
    """Runs commands in a checkout. `addresses` has what stands for each address of the page."""

    def __init__(self, folder, new_build):
        self.checkout, self._bin = folder / "checkout", folder / "bin"
        self.checkout.mkdir()
        self._bin.mkdir()
        self._new_build = new_build
        self.addresses = {}
        self.variables = {}
        self.profile = ""
        self.command_line = PRESENT

    def add_program(self, name, script, *arguments):
        """Put one of the stand-ins beside this file into PATH."""
        words = map(str, [sys.executable, "-P", Path(__file__).with_name(script), *arguments])
        _script(self._bin / name, f'exec {shlex.join(words)} "$@"')

    def move_checkout_to_new_release(self):
        """Its `./package build` copies the one build of this code; all else is real."""
        url, built = self.addresses[builds.FILES], self.checkout.with_name("built")
        builds.copy(self._new_build, built, url)
        _script(
            self.checkout / "package",
            f'[ "$*" = "build dist --url {url}" ] || exec {shlex.join(builds.PACKAGE)} "$@"\n'
            f"cp -r {built}/dist . && {{ [ -d private ] || cp -r {built}/private .; }}",
        )
        self.run(f"rm -r services && ln -s {ROOT / 'services'} services")

    def substituted(self, text):
        for example, real in self.addresses.items():
            text = text.replace(example, str(real))
        return text

    def attempt(self, commands):
        """Run the commands until one fails, and return the finished process."""
        path = os.pathsep.join(map(str, [self._bin, self.command_line.bin, os.environ["PATH"]]))
        environment = {"PATH": path, "HOME": str(self.checkout.parent), **self.variables}
        script = self.profile + self.substituted(commands)
        return subprocess.run(
            ["bash", "-e", "-o", "pipefail", "-c", script],
            cwd=self.checkout,
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=300,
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
