"""The comparison with kube-scheduler accepts only a placement that keeps the job's rule."""

import pytest

from benchmarks.kubernetes.jobs import JOBS, Placed
from benchmarks.rig import Failed

APART, SPREAD = JOBS


@pytest.mark.parametrize(
    ("job", "counts", "fault"),
    [
        (APART, [1, 1, 1], "placed 3 of 4"),
        (APART, [1, 2, 1], "broke the rule"),
        (SPREAD, [2, 2], "broke the rule"),
        (SPREAD, [1, 1, 1, 1, 1], "placed 5 of 4"),
    ],
)
def test_a_wrong_placement_is_no_result(job, counts, fault):
    def placed(numbers):
        return Placed(1, 1, {f"host-{host}": count for host, count in enumerate(numbers)})

    job.check("a scheduler", placed([1, 1, 1, 1]), 4)
    with pytest.raises(Failed, match=fault):
        job.check("a scheduler", placed(counts), 4)
