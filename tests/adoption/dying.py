"""A scheduler that is killed before and after each thing that it does for an adoption.

The file in $DEATHS has a line for each death, so that the next process gets one step further.
"""

import os
import signal
from pathlib import Path

from holdfast.adoption import surveyor
from holdfast.core.effects import OldSchedulerAction
from holdfast.daemon.main import main

DEATHS = Path(os.environ["DEATHS"])
act = surveyor.Surveyor._act


def die(line):
    with DEATHS.open("a") as file:
        file.write(f"{line}\n")
    os.kill(os.getpid(), signal.SIGKILL)


def one_step(self, scheduler, deed):
    if deed == OldSchedulerAction():
        return
    step = OldSchedulerAction(calls=deed.calls[:1]) if deed.calls else deed
    kind = "relabel" if deed.calls else "stop" if deed.kill else "fence or scale"
    if f"before {kind}" not in DEATHS.read_text().rpartition("order\n")[2]:
        die(f"before {kind}")
    act(self, scheduler, step)
    die(f"after {kind}")


surveyor.Surveyor._act = one_step
main()
