"""Holdfast beside kube-scheduler: the rate from waiting to stored, for the same jobs in one run.

python -m benchmarks kubernetes
"""

import click

from benchmarks.kubernetes import by_holdfast, by_kubernetes, control_plane
from benchmarks.kubernetes.jobs import JOBS, Job, Placed
from benchmarks.report import Report, Row, within

MACHINES = 3_000
TINY = {"machines": 6}


def report(machines: int = MACHINES) -> Report:
    """Let both place as many instances as there are machines. Raises Failed."""
    programs = control_plane.programs()
    rows = []
    for job in JOBS:
        runs = [by_holdfast.place(job, machines)]
        theirs = by_kubernetes.place(programs, job, machines, scores_fewest=False)
        runs.append(by_holdfast.place(job, machines))
        tuned = by_kubernetes.place(programs, job, machines, scores_fewest=True)
        runs.append(by_holdfast.place(job, machines))
        took = ", ".join(f"{each.seconds:.1f}" for each in runs)
        click.echo(f"{job.name}: kube-scheduler {theirs.seconds:.1f} s, Holdfast {took}", err=True)
        job.check("kube-scheduler", theirs, machines)
        job.check("kube-scheduler", tuned, machines)
        for each in runs:
            job.check("Holdfast", each, machines)
        ours = sorted(runs, key=lambda each: each.seconds)[1]
        rows += within(job.name, _rows(job, ours, theirs, tuned, machines))
    starting = by_holdfast.place(JOBS[0], machines, starts=True)
    name = f"{JOBS[0].name}: stored by Holdfast while its tasks start"
    rows.append(Row(name, machines / starting.seconds, "/s", headline=True))
    version = control_plane.version(programs)
    return Report(f"{machines:,} instances on as many machines, beside {version}", rows)


def _rows(job: Job, ours: Placed, theirs: Placed, tuned: Placed, count: int) -> list[Row]:
    ratio = theirs.seconds / ours.seconds
    return [
        Row("stored by Holdfast", count / ours.seconds, "/s", headline=True),
        Row("stored by kube-scheduler", count / theirs.seconds, "/s", headline=True),
        Row("Holdfast / kube-scheduler", ratio, "", job.least, at_least=True, headline=True),
        Row("Holdfast / tuned kube-scheduler", tuned.seconds / ours.seconds, "", headline=True),
        Row("CPU of Holdfast's scheduler for an instance", 1000 * ours.cpu / count, "ms"),
        Row("CPU of kube-scheduler for an instance", 1000 * theirs.cpu / count, "ms"),
        Row("machines that Holdfast used", len(ours.instances)),
        Row("machines that kube-scheduler used", len(theirs.instances)),
    ]
