"""`holdfast-scheduler` whose first step comes late, as on a busy machine.

`python -m tests.cluster.slow_first_step MODULE ...` runs MODULE with the other arguments.
"""

import runpy
import sys
import time

from holdfast.engine.loop import Engine

cycle = Engine.cycle


def late(engine, events):
    Engine.cycle = cycle
    time.sleep(1)
    cycle(engine, events)


if __name__ == "__main__":
    Engine.cycle = late
    runpy.run_module(sys.argv.pop(1), run_name="__main__", alter_sys=True)
