"""The plugin for `dcos` has all libraries that its commands for definitions import."""

import subprocess
import sys
from importlib import metadata

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from holdfast_package.plugin import READING_REQUIRES, REQUIRES

IMPORTS = """\
import sys
before = set(sys.modules)
import holdfast.daemon.settings, holdfast.service.load
import holdfast.service.policy.read
import holdfast.compliance.definition, holdfast.compliance.inspec, holdfast.compliance.junit
import holdfast_cli.dcos, holdfast_cli.start.dcos_settings, holdfast_cli.start.definition
print(*{name.partition(".")[0] for name in set(sys.modules) - before})
"""


def with_requirements(names: tuple[str, ...]) -> set[str]:
    """These distributions, and all that they need themselves."""
    found: set[str] = set()
    left = list(names)
    while left:
        name = canonicalize_name(left.pop())
        if name in found:
            continue
        found.add(name)
        for text in metadata.requires(name) or ():
            needed = Requirement(text)
            if needed.marker is None or needed.marker.evaluate({"extra": ""}):
                left.append(needed.name)
    return found


@pytest.mark.slow
def test_the_plugin_has_what_reads_definitions() -> None:
    told = subprocess.run([sys.executable, "-c", IMPORTS], capture_output=True, text=True)
    assert told.returncode == 0, told.stderr
    here = set(REQUIRES) - {"colorama", "distlib"}  # these are for Windows only
    shipped = with_requirements((*here, *READING_REQUIRES))
    owners = metadata.packages_distributions()
    missing = {
        owner
        for module in told.stdout.split()
        for owner in owners.get(module, ())
        if canonicalize_name(owner) not in shipped and not owner.startswith("holdfast")
    }
    assert missing == set()
