"""Runs the named parts of `./test --long`; all of them if none is named."""

import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.runner import ROOT
from tests.runner.tiers import HEAVY_FOLDERS, group_of

SEEDS = {
    "mixed": 10_000,
    "basic": 20_000,
    "backups": 10_000,
    "moves": 10_000,
    "replicated": 10_000,
    "conversions": 3_000,
    "records": 3_000,
    "stamps": 3_000,
    "encryption": 3_000,
    "encrypted-replicas": 3_000,
    "guardrails": 3_000,
    "triggers": 2_000,
    "adoption": 2_000,
    "drills": 1_000,
    "leaders": 1_000,
}
LIGHT = {
    "units": ("tests/unit",),
    "simulation": ("tests/simulation",),
    "clusters": ("tests/cluster", "tests/releases", "tests/benchmarks/test_tiny.py"),
}


def files_of_parts():
    """Return the tests of each part. Each group of heavy tests is a part."""
    heavy = {}
    for folder in HEAVY_FOLDERS:
        for path in sorted((ROOT / folder).rglob("test_*.py")):
            file = str(path.relative_to(ROOT))
            heavy.setdefault(group_of(file).name, []).append(file)
    return LIGHT | heavy


def parts(day, folder):
    """Return the module and the arguments of each part. Each day of the year has other seeds."""
    found = {"checks": ["tests.runner", "--checks"]}
    for name, paths in files_of_parts().items():
        # Beside other clusters on two cores, the checks of a ready-made service time out.
        workers = ["-n", "3", "--dist", "loadfile"] if name in LIGHT else []
        found[name] = ["pytest", "--timeout=1800", "--hypothesis-profile=random", *workers, *paths]
    for name, count in SEEDS.items():
        seeds = ["--seeds", str(count), "--start", f"{day}00000"]
        found[f"seeds-{name}"] = ["tests.simulation.run", "--service", name, *seeds]
    return found | {
        "killed-schedulers": ["tests.cluster.stages"],
        "failovers": ["tests.storage.failovers", "--count", "100", "--start", f"{day}00"],
        "soak": ["tests.cluster.soak", "--minutes", "30"],
        "drills": ["tests.cluster.soak.drills", str(folder / "drills")],
    }


def main(names):
    """Return the exit code. A part that fails hides no other."""
    folder = Path(tempfile.gettempdir(), f"holdfast-long-{time.time_ns()}")
    known = parts(time.gmtime().tm_yday, folder)
    if not known.keys() >= set(names):
        print(f"The parts are: {', '.join(known)}.")
        return 0 if names == ["--list"] else 2
    folder.mkdir()
    failed = []
    for name in names or known:
        print(f"== {name}", flush=True)
        if subprocess.call([sys.executable, "-m", *known[name]], cwd=ROOT):
            failed.append(name)
    print(f"These parts failed: {', '.join(failed)}." if failed else "All parts passed.")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
