"""Prints a digest of all writes and calls of each seed. A refactoring changes none of them.

python -m tests.simulation.digests [SEEDS] > before.txt
"""

import hashlib
import json
import multiprocessing
import sys

import pytest

from holdfast_executor.contract.launch import TaskLaunch
from tests.simulation.mesos import Master
from tests.simulation.run import ANY, collect_seldom, run
from tests.simulation.scheduler import FencedStore


def _repeatable(value):
    """Return the JSON without what the product draws by itself: certificates, salts and seals."""
    if isinstance(value, list | tuple):
        return list(map(_repeatable, value))
    if not isinstance(value, dict):
        return value
    if "task_id" in value and "data" in value:
        launch = TaskLaunch.decode(value["data"])
        value = value | {"data": launch._replace(secrets=()).encode()}
    return {key: _repeatable(each) for key, each in value.items() if key not in ("sealed", "salt")}


def digest_of(seed: int, service: str = ANY) -> str:
    digest = hashlib.sha256()

    def noted(method):
        def note(self, message):
            whole = dict(message)  # the writes of one transaction have no order
            digest.update(json.dumps(_repeatable(whole), sort_keys=True, default=repr).encode())
            return method(self, message)

        return note

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(FencedStore, "commit", noted(FencedStore.commit))
        patch.setattr(Master, "call", noted(Master.call))
        outcome = run(seed, service=service)
    return f"{seed} {outcome.service} {digest.hexdigest()[:16]}"


if __name__ == "__main__":
    with multiprocessing.Pool(initializer=collect_seldom) as pool:
        print(*pool.map(digest_of, range(int(sys.argv[1]) if sys.argv[1:] else 500), 4), sep="\n")
