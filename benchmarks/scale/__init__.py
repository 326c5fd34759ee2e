"""A real scheduler and ZooKeeper on the real wire, with more agents than a machine can run."""

from collections.abc import Iterator, Mapping, Sequence

from benchmarks.report import Report, Row, shown
from benchmarks.scale import life
from benchmarks.scale.life import TASKS, Phase

TINY = {"sizes": (6,)}

LEAST_RATIO = 0.7
MOST_MB = 500.0
COMMAND_SECONDS = 1.0
_BY_RATE = {
    "deploy": "Deploying",
    "start the zone again": "Restarting a lost zone",
    "update": "Updating all instances",
}


def report(sizes: Sequence[int] = (300, 10_000), only_takeover: bool = False) -> Report:
    """Run one service on so many agents."""
    most = sizes[-1]
    lives = {size: life.live(size, only_takeover) for size in sizes}
    takeover, memory = lives[most][-1], max(phase.megabytes for phase in lives[most])
    agents = f"{most:,} agents"
    known = f"A takeover with {agents}, until the new scheduler knows all tasks"
    slowest = f"The slowest answer to a command after a takeover with {agents}"
    rows = [
        *_rates(lives, sizes[0], most),
        Row(f"The scheduler's memory with {agents}", memory, "MB", MOST_MB, headline=True),
        Row(known, takeover.seconds, "s", headline=True),
        Row(slowest, max(takeover.commands), "s", COMMAND_SECONDS, headline=True),
        *(Row(f"{each.name}: slowest command", max(each.commands), "s") for each in lives[most]),
    ]
    return Report(f"As many instances as agents, {TASKS} tasks each", rows)


def _rates(lives: Mapping[int, Sequence[Phase]], fewest: int, most: int) -> Iterator[Row]:
    for size, phases in lives.items():
        yield from (Row(phase.name, phase.rate, "/s", size=size) for phase in phases)
    for few, many in zip(lives[fewest], lives[most], strict=True):
        if what := _BY_RATE.get(few.name):
            yield Row(
                f"{what} with {most:,} agents",
                many.rate / few.rate,
                f"times the rate with {fewest:,}",
                LEAST_RATIO,
                at_least=True,
                headline=True,
                note=f"{shown(many.rate)} instances a second",
            )
