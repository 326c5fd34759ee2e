"""A real scheduler and ZooKeeper on the real wire, with more agents than a machine can run.

python -m benchmarks scale
"""

from collections.abc import Iterator, Sequence

from benchmarks.report import Report, Row, table
from benchmarks.scale import life, services
from benchmarks.scale.life import TASKS, Phase

TINY = {"sizes": (6,), "many": 2}

LEAST_RATIO = 0.7
MOST_MB = 500.0
LONGEST_STEP_MS = 100.0
_BY_RATE = ("deploy", "start the zone again", "update")


def report(sizes: Sequence[int] = (300, 10_000), many: int = 500) -> Report:
    """One service on so many agents; then `many` services, if any, on the last number of them."""
    lives = {size: life.live(size) for size in sizes}
    rows = [row for size, phases in lives.items() for row in _of_phases(phases, size)]
    for first, last in zip(lives[sizes[0]], lives[sizes[-1]], strict=True):
        if first.name in _BY_RATE:
            name = f"{first.name}: rate on the most agents, in times of that on the fewest"
            rows.append(Row(name, last.rate / first.rate, "", LEAST_RATIO, True, headline=True))
    rows += _of_all("one service", lives[sizes[-1]])
    runs = {f"{size:,} agents": phases for size, phases in lives.items()}
    if many:
        runs[f"{many} services"] = phases = services.live(many, sizes[-1])
        rows.append(Row("many services: deploy", phases[0].rate, "/s", headline=True))
        rows += _of_all("many services", phases)
    about = f"As many instances as agents, {TASKS} tasks each; {many} services on {sizes[-1]:,}"
    return Report(about, rows, _details(runs))


def _of_phases(phases: Sequence[Phase], size: int) -> Iterator[Row]:
    for phase in phases:
        if phase.name in _BY_RATE:
            shown = phase.name == "deploy"
            yield Row(f"{phase.name}, instances", phase.rate, "/s", size=size, headline=shown)
        else:
            name = f"{phase.name}, until all is known"
            yield Row(name, phase.seconds, "s", size=size, headline=phase.name == "takeover")


def _of_all(case: str, phases: Sequence[Phase]) -> Iterator[Row]:
    steps = sorted(1000 * step.seconds for phase in phases for step in phase.steps)
    command = max(1000 * each for phase in phases for each in phase.commands)
    memory = max(phase.megabytes for phase in phases)
    yield Row(f"{case}: most memory", memory, "MB", MOST_MB, headline=True)
    yield Row(f"{case}: longest step", steps[-1], "ms", LONGEST_STEP_MS, headline=True)
    over = 100 * sum(each > LONGEST_STEP_MS for each in steps) / len(steps)
    yield Row(f"{case}: steps over that limit", over, "%", headline=True)
    own = max(1000 * phase.longest.own for phase in phases)
    yield Row(f"{case}: longest step without its waits", own, "ms", headline=True)
    slowest = 1000 * phases[-1].zookeeper
    yield Row(f"{case}: slowest request within ZooKeeper", slowest, "ms", headline=True)
    slowest = 1000 * max(phase.master for phase in phases)
    yield Row(f"{case}: slowest answer of the master", slowest, "ms", headline=True)
    cpu = max(1000 * phase.longest.cpu for phase in phases)
    yield Row(f"{case}: most CPU time of a step", cpu, "ms", headline=True)
    yield Row(f"{case}: 99 of 100 steps", steps[len(steps) * 99 // 100], "ms", headline=True)
    yield Row(f"{case}: slowest answer to a command", command, "ms", headline=True)


def _details(runs: dict[str, list[Phase]]) -> str:
    headings = ("run", "phase", "instances", "s", "s of CPU", "MB", "steps", "longest, ms")
    lines = [
        (
            run,
            phase.name,
            f"{phase.instances:,}",
            f"{phase.seconds:.2f}",
            f"{phase.cpu:.2f}",
            f"{phase.megabytes:.0f}",
            str(len(phase.steps)),
            f"{1000 * phase.longest.seconds:.0f}",
        )
        for run, phases in runs.items()
        for phase in phases
    ]
    return table(headings, lines)
