"""The program that agents run for a backup or a restore, as one text.

They have nothing of Holdfast installed, and an executor that runs may be that of an older release:
so the program is sent with each launch.
"""

from pathlib import Path

from holdfast import releases

MODULES = (
    "agent.container",
    "agent.commands",
    "agent.clone",
    "agent.interrupted",
    "agent.isolation",
    "agent.snapshots",
    "agent.restic",
    "on_agent",
)
"""Each after those that it imports."""

LOADER = """\
import sys, types
for package in ("holdfast", "holdfast.backup", "holdfast.backup.agent"):
    sys.modules[package] = types.ModuleType(package)
for name, source in {sources!r}.items():
    module = sys.modules[name] = types.ModuleType(name)
    exec(compile(source, name, "exec"), module.__dict__)
sys.modules["holdfast.backup.on_agent"].run(sys.argv[1:])
"""


def program_text() -> str:
    """Return the program, for `python3 -c`."""
    folder = Path(__file__).parent
    sources = {
        f"holdfast.backup.{name}": (folder / f"{name.replace('.', '/')}.py").read_text()
        for name in MODULES
    }
    # Only the values: that module is written for a later Python than agents may have.
    known = "".join(
        f"{name} = {getattr(releases, name)!r}\n" for name in ("BASE_FORMAT", "FORMAT", "FEATURES")
    )
    return LOADER.format(sources={"holdfast.releases": known, **sources})
