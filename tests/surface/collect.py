"""Prints the public surface of the Holdfast that is installed for this Python, a fact per line.

Usage: python -m tests.surface.collect SOURCE [OTHER_SOURCE OTHER_BIN]

SOURCE is its checkout. With the checkout and the programs of another release, it uses that
release's scheduler, and prints only what it observes.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.surface import declared, observed
from tests.surface.scheduler import DEFINITIONS, PROGRAMS, scheduler

ROOT = Path(__file__).parents[2]
KINDS = """
answer command default environment exit exit-code json metric option package python requires route
sandbox service status svc.yml variable
""".split()  # noqa: SIM905
"""The first words of facts."""


def surface(installation, schedulers=None):
    """Return the facts of an installation, collected by its own Python.

    With another installation as `schedulers`, its command line operates those.
    """
    command = [installation.bin / "python", "-m", "tests.surface.collect", installation.source]
    command += [schedulers.source, schedulers.bin] if schedulers else []
    environment = {"PATH": os.defpath, "LC_ALL": "C.UTF-8"}
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()


def _collect(source, schedulers_source=None, programs=PROGRAMS):
    # Read as text: this Python may be that of another release than the schedulers'.
    vocabulary = (schedulers_source or source) / "scheduler/holdfast/service/vocabulary.py"
    has_min_ready = "min-ready-secs" in vocabulary.read_text()  # by default instances wait 15 s
    declarations = () if schedulers_source else declared.PARTS
    with (
        tempfile.TemporaryDirectory() as folder,
        scheduler(Path(folder, "multi"), "--multi", "many", programs=programs) as multi,
    ):
        user = observed.add_service(multi)  # first, because it has all defaults and waits that long
        # Before the next start: after 30 s an instance without an agent counts as stalled.
        parts = {part.__name__: set(part(source)) for part in declarations}
        with scheduler(
            Path(folder, "single"),
            DEFINITIONS / "svc.yml",
            programs=programs,
            HAS_MIN_READY=str(has_min_ready).lower(),
        ) as single:
            parts["one_service"] = observed.one_service(single)
        parts["many_services"] = observed.many_services(user)
    facts = set().union(*parts.values())
    empty = [name for name, found in parts.items() if not found]
    if declarations:
        empty += set(KINDS) - {fact.split()[0] for fact in facts}
    assert not empty, f"collected nothing for {', '.join(empty)}"
    return sorted(facts)


if __name__ == "__main__":
    if len(sys.argv) not in (2, 4):
        sys.exit(__doc__)
    print("\n".join(_collect(*map(Path, sys.argv[1:]))))
