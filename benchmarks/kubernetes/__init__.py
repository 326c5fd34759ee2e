"""Holdfast beside the tuned kube-scheduler: both place and store one instance on each machine."""

from collections.abc import Mapping
from statistics import median

import click

from benchmarks.ending import Failed
from benchmarks.kubernetes import by_holdfast, by_kubernetes, control_plane
from benchmarks.report import Report, Row, shown

TINY = {"machines": 6}
LEAST = 10


def report(machines: int = 3_000) -> Report:
    """Holdfast's runs are short and vary more, so the median of three counts. Raises Failed."""
    programs = control_plane.programs()

    def holdfast() -> float:
        return rate("Holdfast", *by_holdfast.place(machines), machines)

    first = holdfast()
    theirs = rate("kube-scheduler", *by_kubernetes.place(programs, machines), machines)
    ours = median([first, holdfast(), holdfast()])
    name = f"Placing and storing one instance on each of {machines:,} machines"
    unit = "times the rate of the tuned kube-scheduler"
    note = f"{shown(ours)} against {shown(theirs)} a second"
    row = Row(name, ours / theirs, unit, LEAST, at_least=True, headline=True, note=note)
    return Report(control_plane.version(programs), [row])


def rate(who: str, seconds: float, instances: Mapping[str, int], machines: int) -> float:
    """Return the instances a second. Raises Failed unless each machine got exactly one."""
    if list(instances.values()) != [1] * machines:
        raise Failed(f"{who} did not place one instance on each of {machines} machines")
    click.echo(f"{who}: {seconds:.2f} s", err=True)
    return machines / seconds
