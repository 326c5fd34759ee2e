"""`holdfast-scheduler` that kills itself each time a move has come a step further, for tests.

`python -m tests.cluster.dying_in_moves SEEN ...` dies right after it has stored such a step, so
before any call that follows from it, unless the file SEEN lists that step already. The rest are
the scheduler's own arguments.
"""

import os
import signal
import sys
from pathlib import Path

from holdfast.daemon import main as program
from holdfast.engine.loop import Engine

STEPS = ("waiting", "copying", "sender", "sends", "stopped", "proof", "switched", "done")


def step_of(move):
    session = move["session"] or {}
    sender = session.get("sender")
    if move["phase"] == "copying" and sender:
        return "sends" if sender["state"] == "TASK_RUNNING" else "sender"
    if move["phase"] == "stopped" and (sender["digest"] or session["receiver"]["digest"]):
        return "proof"
    return move["phase"]


def main():
    seen, commit = Path(sys.argv.pop(1)), Engine._commit

    def commit_and_die(engine, writes):
        commit(engine, writes)
        for path, record in writes:
            if ":moves/" in path and record and step_of(record) not in seen.read_text().split():
                seen.write_text(f"{seen.read_text()} {step_of(record)}")
                os.kill(os.getpid(), signal.SIGKILL)

    Engine._commit = commit_and_die
    program.main()


if __name__ == "__main__":
    main()
