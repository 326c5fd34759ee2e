"""Judges what an operator is told when a restore is accepted, which is before any kill is sent.

WARNED: the answer has the size of each backup that is larger than the volume, unless the checks
were skipped. It names a secret that has another value than at the backup, if the scheduler ran when
that changed, and no secret that has never changed. Only the pod's secrets count: a task that has
one of its own runs again after the restore.
"""

from collections.abc import Iterator, Sequence
from math import ceil

from tests.simulation.parts.backups.repository_judge import Made
from tests.simulation.secret_store import PATH, Secret

MB = 2**20


def of_size(answer: str, backups: Sequence[Made], volume_mb: int) -> Iterator[str]:
    """Yield the backups that the answer should have warned of."""
    for made in backups:
        size = ceil(sum(map(len, made.writes)) / MB)
        if size > volume_mb and not (made.id in answer and f"{size} MB" in answer):
            yield f"{made.id} has {size} MB, its volume {volume_mb} MB, and nobody is told"


def of_secret(answer: str, backups: Sequence[Made], secret: Secret, since: float) -> Iterator[str]:
    """Yield what is wrong with the answer of a scheduler that has been running `since` then."""
    last_change, value = secret.values[-1]
    for made in backups:
        differs = secret.value_at(made.job.began) != value
        if differs and last_change > since and not made.job.skewed and PATH not in answer:
            yield f"the secret has changed since {made.id}, and nobody is told"
    if PATH in answer and all(each == value for _, each in secret.values):
        yield "the answer names a secret that has never changed"
