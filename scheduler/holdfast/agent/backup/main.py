"""The program that backs up or restores one pod instance, next to its server on the agent.

It gives the steps of `rules` a real repository and a real instance. Its exit code is a
`FailureCode`, and its last line tells people what came of the work.
"""

from __future__ import annotations

import json
import os
import sys
from contextlib import contextmanager, suppress
from functools import lru_cache, partial
from glob import glob
from pathlib import Path
from typing import Callable, Iterator, Mapping, NoReturn, Sequence, TextIO

from holdfast.agent.backup import ending, half_restored, memory, notes, tool_folder
from holdfast.agent.backup.commands import remove
from holdfast.agent.backup.container import variables_inside
from holdfast.agent.backup.download import FOLDER, REPOSITORY, RESTIC, UNTRUSTED, NotFetched, fetch
from holdfast.agent.backup.instance import OnAgent
from holdfast.agent.backup.restic import Restic
from holdfast.agent.backup.restic_runner import STALL_SECONDS, Options
from holdfast.agent.backup.restic_urls import URL, is_of_mesos, must_be_shared, path_of, volume_with
from holdfast.agent.backup.rules import steps
from holdfast.agent.backup.rules.caveats import Caveat, Noticed
from holdfast.agent.backup.rules.contents import data_tags
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.restoring import file_in
from holdfast.agent.backup.rules.work import Mode, Work
from holdfast_executor.contract.restore_mark import ENV_RESTORES

FRAMEWORK = "MESOS_FRAMEWORK_ID"
"""The variable of which the value is a tag of each backup: `keep` removes none of another cluster
that has a service of the same name."""

FOREIGN = ("AWS_", "AZURE_", "B2_", "GOOGLE_", "OS_", "RCLONE_", "RESTIC_", "ST_")
FOREIGN_OF_GO = ("GOMAXPROCS", "GOMEMLIMIT", "GOGC")
"""Variables of the service that would change how restic reaches a repository, or what it takes."""

STOPPED_STALL_SECONDS = 60.0
"""How long a repository may take no byte while the server is down for its backup."""

SEVERAL_AT_ONCE = 224 * memory.MB
"""The free memory with which further processes of restic are started beside the first."""

LONGEST_LINE, END_OF_LINE = 200, 60
"""Executors cut a longer line, and not always at its end. So many characters of that are kept."""

NO_TIME_FOR_LOCKS = (FailureCode.UNREACHABLE, FailureCode.OUT_OF_MEMORY)
"""After these, another restic would only hold up or endanger the server."""


def main(work: Work, environment: dict[str, str], masked: Callable[[str], str]) -> str:
    """Do the work, and return the last line. Raises Failed."""
    volumes, restores = [each.path for each in work.volumes], environment.get(ENV_RESTORES, "")
    if half_restored.is_restored(volumes, restores):
        return f"{work.instance} was restored from backup {work.backup_id[:8]} already"
    memory.be_killed_first()
    ending.watch(work.timeout)
    if work.replicated and work.mode is Mode.RESTORE:  # no label says what the volumes are for
        half_restored.begin(volumes, restores)
    told = json.loads(environment.pop(REPOSITORY))
    work = work._replace(witnesses=(*work.witnesses, *told.get("witnesses", ())))
    path = path_of(told["environment"][URL])
    if path is not None:
        must_be_shared(path)
    if path is not None and work.commands.prune:  # the index may be closed to the service's user
        configs = Path(path).glob(f"{work.service_key}/*-*/*/config")
        work = work._replace(all_folders=tuple(str(c.parent.relative_to(path)) for c in configs))
    noticed = _of_place(work, path) if path is not None else []
    for leftover in glob(f"{UNTRUSTED}*"):
        remove(leftover)
    try:
        program = fetch(told["artifacts"], RESTIC, told["restic_sha256"])
    except NotFetched as error:
        raise Failed(str(error)) from error
    container, room = memory.container(), None
    if container is not None:
        room = container.room()
        memory.guard(container, work.memory_mb)
    for_restic = {
        **{name: value for name, value in environment.items() if not _is_foreign(name)},
        **memory.bounds(work.memory_mb, room),
        **told["environment"],
    }
    is_down = work.mode is Mode.BACK_UP and work.snapshot == "stop"
    options = Options(
        stall=STOPPED_STALL_SECONDS if is_down else STALL_SECONDS,
        host=work.instance,
        cache=os.path.abspath(os.path.join(FOLDER, "cache")),
        note=os.path.abspath(os.path.join(FOLDER, "removing")),
        show=partial(os.write, sys.stderr.fileno()),
    )

    opened: list[Restic] = []

    @lru_cache(maxsize=None)
    def repository(folder: str) -> Restic:
        own = folder == work.folder and work.mode in (Mode.BACK_UP, Mode.CHECK_BACKUP)
        opened.append(Restic(program, for_restic, folder, options._replace(own=own)))
        return opened[-1]

    inside = variables_inside(environment)
    inside.pop(REPOSITORY, None)
    if work.mode not in (Mode.BACK_UP, Mode.CHECK_BACKUP):
        of_maker = tool_folder.described(told["environment"], work.service_key)
        inside[tool_folder.RESTORE_TOOL] = of_maker
    with _leaving_no_lock(work, opened):
        instance = OnAgent(work, environment[FRAMEWORK], inside, repository, masked, noticed)
        instance.check_cover()
        if room is None or room > SEVERAL_AT_ONCE:
            _begin_early(work, instance.installation, repository(work.folder))
        return steps.carry_out(work, instance)


def _of_place(work: Work, path: str) -> list[Noticed]:
    """Return the warning that the repository would be lost with the data. Raises Failed if each
    backup would hold all earlier ones. A restore may read from anywhere."""
    if work.mode not in (Mode.BACK_UP, Mode.CHECK_BACKUP):
        return []
    volume = volume_with(os.path.join(path, work.folder), [each.path for each in work.volumes])
    if volume and not work.commands.command:
        raise Failed(
            f"no backup was made: the repository is inside the volume {volume}, and would be saved"
            " into itself. Move it to other storage, and change its `url`",
            FailureCode.NOT_SHARED,
        )
    if volume or is_of_mesos(path):
        where = f"the volume {volume}" if volume else "a folder of the Mesos agent"
        return [Noticed(Caveat.REPOSITORY_ON_AGENT, f"It is in {where}. Move it to other storage")]
    return []


@contextmanager
def _leaving_no_lock(work: Work, opened: Sequence[Restic]) -> Iterator[None]:
    """Remove the locks of this run at its end, and those of one that could not do so: they would
    keep out a deletion and a change of the password. A file says that there are none."""
    none_left = os.path.join(FOLDER, f"{work.name}.unlocked")
    doubted, trouble = not os.path.exists(none_left), None
    if not doubted:
        os.unlink(none_left)
    try:
        yield
    except Failed as error:
        trouble = error.trouble
        raise
    finally:
        ending.finish()
        for each in opened:
            each.close()
        cause = ending.cause()
        trouble = cause.trouble if cause is not None else trouble
        saves = work.mode in (Mode.BACK_UP, Mode.CHECK_BACKUP)
        is_awaited = cause is not None and work.snapshot == "stop"
        if trouble not in NO_TIME_FOR_LOCKS and not is_awaited:
            with suppress(Failed, OSError):  # the result stands, and the next run tries again
                earlier = work.folder if doubted and saves else None
                done = [each.remove_own_locks(each.folder == earlier) for each in opened]
                if all(done) and (not doubted or any(each.folder == earlier for each in opened)):
                    open(none_left, "w").close()


def _is_foreign(name: str) -> bool:
    return name.startswith(FOREIGN) or name in FOREIGN_OF_GO


def _begin_early(work: Work, installation: str, restic: Restic) -> None:
    """Start what the steps will ask for later, beside the listing that they ask for first."""
    if work.mode is Mode.RESTORE:
        restic.begin_read(work.backup_id, file_in(work.folder))
    elif work.mode is Mode.BACK_UP and not (work.commands.member or work.commands.before):
        tags = data_tags(work.name, installation, work.run, work.requires)
        restic.begin_save(work.name, tags)  # the time of a backup is when its restic starts
    if work.mode in (Mode.BACK_UP, Mode.CHECK_RESTORE):
        restic.begin_check()


def _masking(environment: Mapping[str, str]) -> Callable[[str], str]:
    """Return what removes secrets from a text. It is prepared at its first use."""

    @lru_cache(maxsize=None)
    def masker() -> Callable[[str], str]:
        return notes.masker(environment, json.loads(environment[REPOSITORY])["environment"])

    return lambda text: masker()(text)


def _end_with(line: str, stream: TextIO, masked: Callable[[str], str]) -> None:
    """Write the last line, which begins with codes and often ends with the cause. The log gets
    all of a long one."""
    line = " ".join(line.split())
    if len(line) > LONGEST_LINE:
        line = masked(line)  # nobody knows a secret by what a cut leaves of it
        print(line, file=sys.stderr, flush=True)
    if len(line) > LONGEST_LINE:
        line = f"{line[: LONGEST_LINE - END_OF_LINE - 3]}...{line[-END_OF_LINE:]}"
    print(line, file=stream, flush=True)


def run(arguments: Sequence[str]) -> NoReturn:
    """Run the program."""
    masked = _masking(os.environ)
    try:
        work = Work.decode(arguments[0])
        if work.has_agents_hostname:
            work = work._replace(hostname=os.uname().nodename)
        line = main(work, dict(os.environ), masked)
        ending.finish()
    except (Failed, OSError) as error:
        ending.finish()
        failure = error if isinstance(error, Failed) else Failed(f"on the agent: {error}")
        cause = ending.cause()
        if cause is not None and cause.trouble is not failure.trouble:
            failure = cause
        _end_with(masked(str(failure)), sys.stderr, masked)
        sys.exit(failure.trouble.value)
    _end_with(line, sys.stdout, masked)
    sys.exit(0)
