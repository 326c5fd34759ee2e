"""The playground of `--playground`: a program in its directory causes and undoes its faults."""

import shlex
import subprocess
import threading
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import orjson

from holdfast.engine import command
from holdfast.service.model import Fault

FAULTS = (
    *(Fault.CRASH_AGENT, Fault.POWER_CUT, Fault.PARTITION),
    *(Fault.LOSE_DISK, Fault.LOSE_MASTER, Fault.LOSE_ZOOKEEPER),
)
ANSWER_SECONDS = 30.0


@dataclass(frozen=True, slots=True)
class Playground:
    """`zookeeper` has the servers of this scheduler, which tell whether it runs on that cluster."""

    directory: Path
    zookeeper: str

    def command(self, *words: str) -> str:
        """Return the shell command that runs its program."""
        return shlex.join(["exec", str(self.directory / "launcher" / "drill-fault"), *words])

    @property
    def mark(self) -> Mapping[str, str]:
        """The environment of a process that ends with the playground."""
        return {"HOLDFAST_PLAYGROUND_DAEMON": str(self.directory / "launcher")}

    def faults(self) -> Mapping[Fault, str]:
        """Return each of its faults with "", or with why it cannot cause it. Takes a moment."""
        asked, env = self.command("list", self.zookeeper), command.environment({})
        try:
            ended = command.run_shell(asked, env, threading.Event(), ANSWER_SECONDS)
            why = ended.output.decode(errors="replace").strip().rpartition("\n")[2]
            if ended.code == 0:
                told = orjson.loads(why)
                return {fault: str(told[fault]) for fault in FAULTS}
            why = ended.killed or why
        except (KeyError, OSError, TypeError, ValueError, subprocess.SubprocessError) as error:
            why = repr(error)
        return dict.fromkeys(
            FAULTS,
            f"--playground {self.directory} is no playground that `holdfast playground up` of this"
            f" release has started ({why})",
        )
