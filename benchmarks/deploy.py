"""Deploys pods with volumes, by Holdfast and by the blind launcher, and compares.

python -m benchmarks deploy
"""

import tempfile
from dataclasses import dataclass
from pathlib import Path
from statistics import median

import click

from benchmarks.contestants import BlindDeployment, Deployment, Load, blindly, holdfast
from benchmarks.report import Report, Row, table

TINY = {"pods": 2, "agents": 1, "rounds": 1}
RATIO_LIMIT = 1.25
BARE_RATIO_LIMIT = 1.4
MEMORY_LIMIT_MB = 120
TRANSACTIONS_LIMIT = 2
DISTURBANCE = 0.1
"""The share of the CPU that others may use before a result is worth nothing."""
EACH = (
    "round", "Holdfast", "blind", "bare", "ratio", "CPU ratio",
    "CPU s of the run (Holdfast / blind / bare)", "CPU s of others meanwhile",
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Round:
    """One deployment by each, one after the other, each on a fresh cluster. Seconds."""

    holdfast: Deployment
    blind: BlindDeployment
    bare: BlindDeployment

    @property
    def ratio(self) -> float:
        return self.holdfast.seconds / self.blind.seconds

    @property
    def bare_ratio(self) -> float:
        return self.holdfast.seconds / self.bare.seconds

    @property
    def cpu_ratio(self) -> float:
        return self.holdfast.total.ours / self.blind.total.ours

    @property
    def disturbance(self) -> float:
        """How much others disturbed the deployments that are compared."""
        return max(run.total.disturbance for run in (self.holdfast, self.blind, self.bare))

    def cells(self) -> tuple[str, ...]:
        """Times and, for each, the CPU seconds used by the run and by others on the machine."""
        runs = (self.holdfast, self.blind, self.bare)
        return (
            *(f"{run.seconds:.1f} s" for run in runs),
            f"{self.ratio:.2f}",
            f"{self.cpu_ratio:.2f}",
            " / ".join(f"{run.total.ours:.1f}" for run in runs),
            " / ".join(f"{run.total.others:.1f}" for run in runs),
        )


def play(folder: Path, load: Load, rounds: int) -> list[Round]:
    """The rounds; every other one begins with the blind launcher. Raises Failed."""
    played = []
    for number in range(rounds):
        here = folder / f"round-{number + 1}"
        here.mkdir()
        blind = blindly(_in(here, "blind"), load) if number % 2 else None
        ours = holdfast(_in(here, "holdfast"), load)
        if blind is None:
            blind = blindly(_in(here, "blind"), load)
        bare = blindly(_in(here, "bare"), load, bare=True)
        played.append(Round(ours, blind, bare))
        click.echo(
            f"round {number + 1}: " + ", ".join(played[-1].cells()),
            err=True,
        )
    return played


def rows(load: Load, played: list[Round]) -> list[Row]:
    """Ratios are medians, and times of the calmest round; memory and transactions the worst."""
    calm = min(played, key=lambda one: one.disturbance)
    ours, all_ = calm.holdfast, [one.holdfast for one in played]
    to_blind, to_bare = median(r.ratio for r in played), median(r.bare_ratio for r in played)
    cpu_to_bare = median(r.holdfast.total.ours / r.bare.total.ours for r in played)
    return [
        Row("Holdfast, subscribed to all running", ours.seconds, "s"),
        Row("blind launcher, same tasks and executor", calm.blind.seconds, "s"),
        Row("blind launcher, bare executor", calm.bare.seconds, "s"),
        Row("Holdfast / blind launcher", to_blind, "", RATIO_LIMIT, headline=True),
        Row("the same in CPU seconds of all processes", median(r.cpu_ratio for r in played)),
        Row("Holdfast / bare executor", to_bare, "", BARE_RATIO_LIMIT, headline=True),
        Row("Holdfast / bare executor, in CPU seconds", cpu_to_bare),
        Row("CPU of the scheduler per pod", ours.cpu / load.pods * 1000, "ms"),
        Row("memory of the scheduler", max(o.memory for o in all_), "MB", MEMORY_LIMIT_MB),
        Row(
            "ZooKeeper transactions per pod",
            max(o.transactions / load.pods for o in all_),
            "",
            TRANSACTIONS_LIMIT,
        ),
        Row("commits of the scheduler per pod", max(o.commits / load.pods for o in all_)),
        Row("process start to subscribed", ours.startup_seconds, "s"),
        Row("CPU of that start", ours.startup_cpu, "s"),
        Row("ZooKeeper transactions of that start", max(o.startup_transactions for o in all_)),
    ]


def warning(played: list[Round]) -> str:
    """A paragraph when most rounds were disturbed too much to judge by; or nothing."""
    share = median(one.disturbance for one in played)
    if share <= DISTURBANCE:
        return ""
    return (
        f"**Others used {share:.0%} of the CPU.** Do not rely on the seconds, nor on their ratio;"
        " repeat it on a quiet machine.\n\n"
    )


def report(pods: int = 100, agents: int = 20, rounds: int = 3) -> Report:
    """Compare Holdfast with the blind launcher. Raises Failed."""
    load = Load(pods, agents)
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as folder:
        played = play(Path(folder), load, rounds)
    each = table(EACH, [(str(number), *one.cells()) for number, one in enumerate(played, 1)])
    about = f"{pods} pods with a volume each on {agents} agents"
    return Report(about, rows(load, played), warning(played) + each)


def _in(folder: Path, name: str) -> Path:
    path = folder / name
    path.mkdir()
    return path
