"""`holdfast-scheduler` that is killed as soon as it has sent the order for the fault of a drill.

It has not heard of the effect by then, so the records have the least that a successor can find.
"""

import os
import signal

from holdfast.daemon import leading
from holdfast.daemon import main as program
from holdfast.engine.loop import Engine


def _ordered(view):
    runs = (each.running_drill for each in view.services.values())
    return {run.id for run in runs if run and run.ordered_at is not None}


class DyingEngine(Engine):
    def cycle(self, events):
        before = _ordered(self.view)
        super().cycle(events)
        self.finish()
        if _ordered(self.view) - before:
            os.kill(os.getpid(), signal.SIGKILL)


if __name__ == "__main__":
    vars(leading)["Engine"] = DyingEngine
    program.main()
