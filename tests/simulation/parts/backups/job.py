"""The program of a backup's task: the product's real steps on a simulated pod instance."""

import json
import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from enum import Enum

from holdfast.agent.backup.rules import steps
from holdfast.agent.backup.rules.caveats import Noticed
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.work import Work
from holdfast.service.backup_section import UNPACK
from tests.simulation.clock import START
from tests.simulation.parts.backups.data import DUMP, END, TAR, Content, Data, packed
from tests.simulation.parts.backups.repository import PASSWORD, Restic, Storage
from tests.simulation.process import Process


class Defect(Enum):
    """What is wrong with the commands of svc.yml in one pod instance."""

    FAIL = "fail halfway"
    HANG = "hang"
    EXCEED_MEMORY = "take more memory than the container has"
    REJECT = "reject every backup, in `verify` and `restore-check`"
    MISPLACE = "restore beside the volumes"
    OUTLAST_GRACE = "are killed in the middle of the server's shutdown"
    STOP_READING = "end a test restore after the first write"
    END_SERVER = "have the server restart in the middle of `command`"
    LOSE_LINE = "go on after a line that fails, in `command`"


@dataclass(slots=True)
class Site:
    """What all jobs share. `defects` are by pod instance, each with its end."""

    storage: Storage
    data: Data = field(default_factory=Data)
    defects: dict[str, tuple[Defect, float]] = field(default_factory=dict)
    wrong_password_until: float = -math.inf
    members: set[str] = field(default_factory=set)
    """The instances in which `member` succeeds."""
    cut_short: set[str] = field(default_factory=set)
    """The instances whose server was last killed before it had written its last data."""
    jobs: list[Job] = field(default_factory=list)

    def defect(self, pod: str) -> Defect | None:
        defect, until = self.defects.get(pod, (None, 0.0))
        return defect if self.storage.clock.now < until else None

    @property
    def password(self) -> str:
        return "wrong" if self.storage.clock.now < self.wrong_password_until else PASSWORD


class Container:
    """What a job has around it. This one is of another installation, and nothing ends it."""

    installation = "another-installation"
    skew = 0.0

    def lives(self) -> bool:
        return True

    def serves(self) -> bool:
        return True

    def can_write(self) -> bool:
        return True

    def exceed_memory(self) -> None: ...
    def ended(self, job: Job, code: int, line: str) -> None: ...


class Job:
    """The ports `Instance` and `Caller`, and the truth about what was done through them."""

    def __init__(self, site: Site, work: Work, content: Content, container: Container) -> None:
        self.work = work
        self.content = content
        self.container = container
        self.installation = container.installation
        self.password = site.password
        self.began = site.storage.clock.now
        self.saves_from = self.began
        """When it begins to read the data, after its look at the repository."""
        self.read: tuple[bytes, ...] | None = None
        """The writes that the volume had, once all of them were read from a consistent copy;
        only the first if a line has failed."""
        self.troubled = False
        """Whether a call to the repository has met a fault."""
        self.log: list[str] = []
        self.skewed = False
        """Whether it has read a wrong clock."""
        self.told_to_end = math.inf
        """When its agent first got the order to kill it."""
        self.lines: list[str] = []
        self.restarts: list[str] = []
        self.left = False
        """Whether `member` has said no."""
        self.stand_in = Content("stand-in")
        self.code: int | None = None
        self.line = ""
        self.had_files = bool(content.writes)
        self._site = site
        self._clock = site.storage.clock
        self.process = Process(self._clock, self._run, container.lives)
        site.jobs.append(self)
        if work.timeout:
            late = Failed(f"it took more than {work.timeout:.0f} s", FailureCode.TIMED_OUT)
            self._clock.after(work.timeout, lambda: self._time_out(late))

    def _run(self) -> None:
        own = f"{self.work.service_key}/"
        folders = tuple(name for name in self._site.storage.folders if name.startswith(own))
        try:
            code, line = 0, steps.carry_out(self.work._replace(all_folders=folders), self)
        except Failed as error:
            code, line = int(error.trouble), str(error)
        self.code, self.line = code, line
        self.container.ended(self, code, line)

    def _time_out(self, error: Failed) -> None:
        self.troubled = self.troubled or self.code is None
        self.process.interrupt(error)

    @property
    def alive(self) -> bool:
        return self.process.alive

    def wait(self, seconds: float | None) -> None:
        self.process.wait(seconds)

    def freeze(self, lasts: Callable[[], bool]) -> None:
        self.process.freeze(lasts)

    def now(self) -> float:
        self.skewed = self.skewed or bool(self.container.skew)
        return START + self._clock.now + self.container.skew

    def say(self, text: str) -> None:
        self.log.append(text)

    def begin(self, stage: str, done: Callable[[], int] = int, total: int = 0) -> None:
        """Nothing is decided by the progress."""

    def repository(self, folder: str) -> Restic:
        return Restic(self._site.storage, folder, self)

    def ask(self, command: str, variables: Mapping[str, str]) -> tuple[int, str]:
        if command == self.work.commands.member:
            self.wait(0.2)
            self.left = not (self.container.serves() and self.work.instance in self._site.members)
            return int(self.left), ""
        if command == self.work.commands.prune and self.has_tool:
            rows = json.loads(variables["BACKUPS_KEPT"])
            self._site.storage.watch.tool_keeps({row["id"] for row in rows}, self)
        return (1, "no") if self.run_command() in (Defect.FAIL, Defect.REJECT) else (0, "")

    def run_command(self) -> Defect | None:
        """Take the time of a command of svc.yml, and return the defect that it meets."""
        self.wait(self._clock.between(0.2, 2.0))
        defect = self._site.defect(self.work.instance)
        if defect is Defect.EXCEED_MEMORY:
            self.container.exceed_memory()
            self.wait(None)
        while self._site.defect(self.work.instance) is Defect.HANG:
            self.wait(10.0)
        return defect

    def is_half_restored(self) -> bool:
        return self.content.marked

    def has_files(self) -> bool:
        return bool(self.content.writes)

    def links_out(self) -> Sequence[str]:
        return ()

    def failed_lines(self) -> Sequence[str]:
        return self.lines

    def restarted(self) -> Sequence[str]:
        return self.restarts

    def noticed(self) -> Sequence[Noticed]:
        return ()

    @property
    def has_tool(self) -> bool:
        """Whether its backup counts as the receipt of the service's own tool."""
        return self.work.for_all and bool(self.work.commands.command)

    def notes(self) -> Mapping[str, str]:
        if self.has_tool:
            return {"TOOL_BYTES": str(sum(map(len, packed(self.read or (), True))))}
        return {"VERSION": "1"}

    @contextmanager
    def data(self) -> Iterator[Iterator[bytes]]:
        self.saves_from = self._site.storage.clock.now
        yield self._blocks()

    def _blocks(self) -> Iterator[bytes]:
        by_command, serves = bool(self.work.commands.command), self.container.serves
        if by_command and not serves():
            raise Failed("`command` cannot connect to the server", FailureCode.COMMAND_FAILED)
        if serves():
            self._site.data.write(self.content)
        writes, torn = tuple(self.content.writes), False
        if by_command and self._site.defect(self.work.instance) is Defect.LOSE_LINE:
            writes, self.lines = writes[:1], ["line 2 of `command`"]
        if by_command and self._site.defect(self.work.instance) is Defect.END_SERVER:
            writes, self.restarts = writes[1:], list(self.work.servers)
        if self.work.snapshot == "stop" and self.work.instance in self._site.cut_short:
            writes = writes[1:]
        blocks = packed(writes, by_command)
        for number, block in enumerate(blocks):
            if number == len(blocks) // 2 and self.run_command() is Defect.FAIL:
                raise Failed("`command` ended with exit code 1", FailureCode.COMMAND_FAILED)
            torn = torn or (self.work.snapshot == "stop" and serves())
            yield block
        self.read = None if torn else writes

    @contextmanager
    def restoring(self) -> Iterator[Target]:
        content = self.content
        self._check_write()
        content.writes, content.marked, content.filled = [], True, True
        yield Target(content, self.run_command, self._check_write)
        self.wait(0.2)
        self._check_write()
        content.marked = False

    def _check_write(self) -> None:
        """A replicated volume takes no write from a machine that it has been taken from."""
        if not self.container.can_write():
            raise Failed("Input/output error", FailureCode.COMMAND_FAILED)

    @contextmanager
    def testing(self, length: int, downloads: bool = False) -> Iterator[Target]:
        self.stand_in.writes = []
        yield Target(self.stand_in, self.run_command, lambda: None, is_test=True)


class Target:
    """The port `Target`. Like `cat > file`, `restore` takes whatever it gets."""

    def __init__(
        self,
        content: Content,
        run_command: Callable[[], Defect | None],
        check_write: Callable[[], None],
        is_test: bool = False,
    ) -> None:
        self._content, self._is_test = content, is_test
        self._run_command, self._check_write = run_command, check_write

    def has_files(self) -> bool:
        return bool(self._content.writes)

    def result(self) -> str:
        return ""

    def fill(self, command: str, blocks: Iterator[bytes], variables: Mapping[str, str]) -> int:
        unpacks = command in ("", UNPACK)
        defect, taken = None, 0
        for number, block in enumerate(map(bytes, blocks)):
            if number == 0 and unpacks and block != TAR:
                raise Failed(
                    "tar: This does not look like a tar archive", FailureCode.COMMAND_FAILED
                )
            if number == 2 and (defect := self._run_command()) is Defect.FAIL:
                raise Failed("`restore` ended with exit code 1", FailureCode.COMMAND_FAILED)
            if defect is Defect.STOP_READING and self._is_test:
                return taken
            taken += len(block)
            if block == END and unpacks:
                return taken
            if block not in (END, TAR if unpacks else DUMP):
                self._check_write()
                self._content.writes.append(block)
        if defect is Defect.MISPLACE:
            self._content.writes.clear()
        return taken

    def run(self, key: str, command: str, variables: Mapping[str, str]) -> None:
        if self._run_command() in (Defect.FAIL, Defect.REJECT):
            raise Failed(f"`{key}` ended with exit code 1", FailureCode.COMMAND_FAILED)
