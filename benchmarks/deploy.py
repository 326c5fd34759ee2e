"""Deploys pods with volumes, by Holdfast and by the blind launcher, and compares."""

from functools import partial
from statistics import median

from benchmarks.contestants import blindly, holdfast
from benchmarks.report import Report, Row
from benchmarks.turns import in_turns, time_ratio

TINY = {"pods": 2, "agents": 1, "rounds": 1}
LIMIT = 1.1


def report(pods: int = 100, agents: int = 20, rounds: int = 2) -> Report:
    """Compare Holdfast with the blind launcher. Raises Failed."""
    ours, blind = in_turns([partial(each, pods, agents) for each in (holdfast, blindly)], rounds)
    name = f"Deploying {pods} instances with volumes on {agents} real agents"
    rows = [
        time_ratio(name, ours, blind, "a launcher that stores nothing", LIMIT),
        Row("Holdfast, subscribed to all running", median(ours), "s"),
    ]
    return Report(f"{rounds} rounds", rows)
