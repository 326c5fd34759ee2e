"""Runs an installed master or agent as an init system would. Standard library only."""

import ctypes
import os
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from typing import Final

from holdfast_playground import hostnames
from holdfast_playground.supervisor import PR_SET_PDEATHSIG

RESTART_SECONDS: Final = 1.0


def run_master(command: Sequence[str]) -> int:
    """Run a master, and start it again when it exits. Return when a signal has killed it.

    A master that loses its ZooKeeper session exits, and relies on being started again.
    """
    libc, parent = ctypes.CDLL(None), os.getpid()

    def die_with_parent() -> None:
        libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        if os.getppid() != parent:  # it has died already
            os._exit(1)

    while (status := subprocess.call(command, preexec_fn=die_with_parent)) >= 0:
        print(f"Mesos ended with status {status}: starting it again", file=sys.stderr, flush=True)
        time.sleep(RESTART_SECONDS)
    return 1


def run_agent(command: Sequence[str]) -> None:
    """Become the agent, with its own host name if it has one."""
    if hostnames.HOSTNAME in os.environ:
        hostnames.take_name(os.environ[hostnames.HOSTNAME])
    os.execv(command[0], list(command))
