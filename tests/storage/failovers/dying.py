"""`holdfast-scheduler` that kills itself in the middle of a failover, for tests.

`python -m tests.storage.failovers.dying ORDER ...` dies right after it has stored the step that the
file ORDER names, so before any call that follows from it. The rest are the scheduler's arguments.
"""

import os
import signal
import sys
from pathlib import Path

STEPS = ("decided", "launched", "started")
_BY_STATE = {"TASK_STAGING": "launched", "TASK_STARTING": "started", "TASK_RUNNING": "started"}


def steps_in(writes):
    for path, record in writes:
        if record and ":retired/" in path:
            yield "decided"
        elif record and ":pods/" in path:
            yield from (_BY_STATE.get(task["state"]) for task in record["tasks"])


def main():
    from holdfast.daemon import main as program
    from holdfast.engine.loop import Engine

    order, commit, seen = Path(sys.argv.pop(1)), Engine._commit, set()

    def commit_and_die(engine, writes):
        commit(engine, writes)
        if not order.exists():
            return
        steps = set(steps_in(writes))
        if seen or "decided" in steps:
            seen.update(steps)
        if order.read_text() in seen:
            order.unlink()
            os.kill(os.getpid(), signal.SIGKILL)

    Engine._commit = commit_and_die
    program.main()


if __name__ == "__main__":
    main()
