"""The program that backs up or restores one pod instance, next to its server on the agent.

It is sent as text with the launch of its task (`holdfast.backup.program`): Python 3.8 and the
standard library are all it has. restic comes from the scheduler.

A backup is what a command writes to its output. restic saves it only once that output has ended,
and it ends only when the command has succeeded: so what is in a repository is complete.
"""

from __future__ import annotations

import fcntl
import json
import os
import shutil
import signal
import subprocess
import sys
from collections import deque
from contextlib import ExitStack, contextmanager, suppress
from threading import Thread
from typing import Any, Callable, Iterator, Mapping, NoReturn, Sequence

from holdfast.backup.agent.clone import cloned
from holdfast.backup.agent.commands import (
    FOLDER,
    Failed,
    alone,
    around,
    exit_code,
    fail_when_stopped,
    shell,
    undone,
)
from holdfast.backup.agent.container import variables_inside
from holdfast.backup.agent.download import fetch
from holdfast.backup.agent.interrupted import complete, empty_again
from holdfast.backup.agent.isolation import NOT_ISOLATED, isolated, stand_in
from holdfast.backup.agent.restic import Restic, last_words, repository_of
from holdfast.backup.agent.snapshots import (
    FAILED,
    REPORT,
    RUN,
    VERIFIED,
    expired,
    in_order,
    is_report,
    marks,
    of_framework,
    results,
    seconds,
    to_remove,
    why_unsupported,
)

REPOSITORY = "HOLDFAST_BACKUP_REPOSITORY"
"""The variable with the repository and its credentials. No command of the service sees it."""

ON_TRIAL = "RESTORE_TRIAL"
"""The variable that tells `restore` and `verify` that nobody will use what they restore."""

KILLED = 128 + signal.SIGKILL
"""The exit code of a shell whose command was killed, as the kernel does if memory runs out."""

FILLED_AT_MOST = 0.8
"""The part of the free disk that a restore on trial may take."""

NO_IMAGE: Mapping[str, str] = {}
"""The variables of commands of this program: they do not run in the image of a pod."""

BLOCK = 1 << 20
F_SETPIPE_SZ = 1031
FOREIGN = ("AWS_", "AZURE_", "B2_", "GOOGLE_", "OS_", "RCLONE_", "RESTIC_", "ST_")
"""Variables of the service that would change how restic reaches a repository."""

SHARED = "holdfast-backups"
"""The file that tells a repository's folder from one where its disk is not mounted."""

FRAMEWORK = "MESOS_FRAMEWORK_ID"
"""The variable of which the value is a tag of each backup: `keep` removes none of another cluster
that has a service of the same name."""


def main(work: Mapping[str, Any], environment: dict[str, str]) -> None:
    """Do the work: a backup, a restore if it names a `snapshot`, or one on trial. Raises Failed."""
    if_memory_runs_out_end_this_first()
    work = {**work, "framework": environment[FRAMEWORK]}
    told = json.loads(environment.pop(REPOSITORY))
    program = fetch(told["restic_url"], told["restic_sha256"])
    cache = os.path.join(os.path.dirname(program), "cache")

    surroundings = {
        name: value for name, value in environment.items() if not name.startswith(FOREIGN)
    }
    _must_be_shared(told["environment"]["RESTIC_REPOSITORY"])

    def on(folder: str) -> Restic:
        own = repository_of(told["environment"], folder)
        return Restic(program, {**surroundings, "RESTIC_CACHE_DIR": cache, **own})

    environment = variables_inside(environment)
    environment.pop(REPOSITORY, None)
    restic, others = on(work["folder"]), [on(folder) for folder in work["others"]]
    if work["trial"] is not None:
        verify(restic, work, environment, others)
    elif work["snapshot"]:
        restore(restic, work, environment)
    else:
        back_up(restic, work, environment, others)


def _must_be_shared(url: str) -> None:
    """Raise Failed if the repository is a folder that this agent has not in common with the
    scheduler."""
    if url.startswith("/") and not os.path.exists(os.path.join(url, SHARED)):
        raise Failed(
            f"{url} on this agent is not the folder of the scheduler, which has a file {SHARED}."
            " Nothing was read or written. Is its disk mounted?"
        )


def back_up(
    restic: Restic,
    work: Mapping[str, Any],
    environment: Mapping[str, str],
    others: Sequence[Restic],
) -> None:
    """Make a backup, then let go of those that are not to be kept. `others` have those of former
    members."""
    instance = work["instance"]
    if work["member"] and exit_code(work["member"], environment) != 0:
        print(f"{instance} leaves this backup to another instance", flush=True)
        return
    restic.open()
    fail_when_stopped()
    paused = ""
    with alone(work["backup"]) as lock, ExitStack() as copies:
        with around(work, environment, lock):
            if work["clone"]:
                folder, pause = copies.enter_context(cloned(work["clone"]))
                paused = f"; it paused for {pause:.2f} s"
            else:
                snapshot, size = save(restic, work, environment)
        if work["clone"]:  # while the service goes on
            snapshot, size = save(restic, work, environment, cwd=folder)
    old = forget(restic, work, others, snapshot)
    print(made_line(snapshot, instance, f"{size} bytes{paused}{old}"), flush=True)


def made_line(snapshot: str, instance: str, details: str) -> str:
    """Return the last line of a backup that was made.

    Its form is a protocol: executors of every release pass on this line and nothing else, and the
    scheduler recognizes it (`Sign.BACKUP_MADE`). Only the details may be reworded.
    """
    return f"backup {snapshot[:8]} of {instance}: {details}"


def save(
    restic: Restic, work: Mapping[str, Any], environment: Mapping[str, str], cwd: str = "."
) -> tuple[str, int]:
    """Save what the command writes in a folder; return the id of that and its size."""
    name = work["backup"]
    tags = (name, work["framework"], f"{RUN}{work['run']}", *marks(work["requires"]))
    target = restic.start(
        *("backup", "--json", "--quiet", "--stdin", "--stdin-filename", name),
        *("--host", work["instance"], "--tag", ",".join(tags)),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
    errors = Errors(target)
    try:
        variables = NO_IMAGE if work["files"] else environment
        size = feed(target, shell(work["command"], variables, stdout=subprocess.PIPE, cwd=cwd))
    except BaseException:
        target.kill()  # before its input ends: nothing of it is saved
        target.wait()
        raise
    assert target.stdin is not None
    assert target.stdout is not None
    with suppress(BrokenPipeError):  # it has ended, and says why
        target.stdin.close()
    output = target.stdout.read()
    if target.wait() != 0:
        why = last_words(errors.all(), target.returncode)
        raise Failed(f"no backup was made: restic: {why}")
    return json.loads(output.splitlines()[-1])["snapshot_id"], size


class Errors(Thread):
    """Shows the errors of restic while it runs, and keeps them. If a repository cannot be reached,
    it tries again for 15 minutes."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        super().__init__(daemon=True)
        assert process.stderr is not None
        self._stream = process.stderr
        self._lines: deque[bytes] = deque(maxlen=100)
        self.start()

    def run(self) -> None:
        for line in self._stream:
            self._lines.append(line)
            os.write(sys.stderr.fileno(), line)

    def all(self) -> bytes:
        """Return the last lines, once restic has ended."""
        self.join()
        return b"".join(self._lines)


def feed(target: subprocess.Popen[bytes], source: subprocess.Popen[bytes]) -> int:
    """Hand restic the output of a command; return its size. Raises Failed if it is not complete."""
    assert source.stdout is not None
    assert target.stdin is not None
    read_end = source.stdout.fileno()
    for pipe in (source.stdout, target.stdin):
        with suppress(OSError):  # it is only faster so, and a user may have no right to more
            fcntl.fcntl(pipe, F_SETPIPE_SZ, BLOCK)
    size = 0
    try:
        for block in iter(lambda: os.read(read_end, BLOCK), b""):
            target.stdin.write(block)
            size += len(block)
        target.stdin.flush()
        code = source.wait()
    except BrokenPipeError:
        return size  # restic has ended, and says why
    finally:
        source.kill()
    if code != 0:
        raise Failed(f"no backup was made: `command` ended with exit code {code}")
    if size == 0:
        raise Failed("no backup was made: `command` wrote nothing to its output")
    return size


def forget(restic: Restic, work: Mapping[str, Any], others: Sequence[Restic], made: str) -> str:
    """Remove old backups of the framework, after a new one was `made`. Return which, or why that
    was not possible: the new one is good all the same, and the next run tries again."""
    if not work["keep"]:
        return ""
    kept = [word for unit, many in work["keep"] for word in ("--keep-" + unit, str(many))]
    if {"last", "hourly"}.isdisjoint(unit for unit, _ in work["keep"]):
        kept += ["--keep-within", "7d"]  # one made after an accident replaces none from before it
    framework = work["framework"]
    tags = f"{work['backup']},{framework}"
    of_it = ("--host", work["instance"], "--tag", tags, "--group-by", "host")
    removed: list[str] = []
    why = ""
    try:
        groups = json.loads(restic.run("forget", "--dry-run", "--json", *of_it, *kept))
        chosen = [each["id"] for group in groups for each in group["remove"] or ()]
        if not chosen:
            return ""
        known = of_framework(framework, restic.snapshots())
        _must_be_last(known, made)
        if going := to_remove(known, chosen):
            restic.remove(*going)
            removed += (each["short_id"] for each in known if each["id"] in going)
            left = [each for each in known if each["id"] not in going]
            for other in others:  # there are enough without theirs
                removed += expire(other, framework, seconds(in_order(left)[0]["time"]))
    except Failed as error:
        why = f". Old backups were not removed: {error}"
    return f"{why}. Removed, as `keep` says: {', '.join(sorted(removed))}" if removed else why


def _must_be_last(snapshots: Sequence[Mapping[str, Any]], made: str) -> None:
    """Raise Failed if a backup seems to be newer than the one just made: by these times, the wrong
    ones would be removed."""
    last = [each for each in in_order(snapshots) if not is_report(each)][-1]
    if not last["id"].startswith(made):
        raise Failed(
            f"backup {last['short_id']} of {last['time'][:16]} seems to be newer. Set the clocks of"
            f" the agents right, and type `holdfast backup delete {last['short_id']}`"
        )


def expire(restic: Restic, framework: str, moment: float) -> list[str]:
    """Remove all that the framework has made before that; return their short ids."""
    known = of_framework(framework, restic.snapshots())
    if old := expired(known, moment):
        restic.unlock()
        restic.remove(*old)
    return [each["short_id"] for each in known if each["id"] in old]


def restore(restic: Restic, work: Mapping[str, Any], environment: Mapping[str, str]) -> None:
    """Hand a backup to the command that reads it into the new volumes."""
    _must_be_supported(restic, work["snapshot"])
    empty_again(work["volumes"])
    try:
        unpack(restic, work["snapshot"], work, environment)
    except Failed as error:
        raise Failed(f"nothing was started: {error}") from error
    if work["new_identity"] and (code := exit_code(work["new_identity"], environment)) != 0:
        raise Failed(f"nothing was started: `new-identity` ended with exit code {code}")
    if not (work["new_identity"] or work["verify"]):
        refute(restic, work)
    complete(work["volumes"])
    print(f"restored {work['instance']} from backup {work['snapshot'][:8]}", flush=True)


def _must_be_supported(restic: Restic, snapshot: str) -> None:
    """Raise Failed if the backup requires what this release does not know."""
    for each in restic.snapshots():
        if each["id"].startswith(snapshot) and (why := why_unsupported(each)):
            raise Failed(f"nothing was restored: {why}")


def refute(restic: Restic, work: Mapping[str, Any]) -> None:
    """Correct the report of a restore on trial that failed, now that the backup was restored."""
    try:
        if results(restic.snapshots()).get(work["snapshot"][:8]) is False:
            report(restic, work, work["snapshot"], VERIFIED)
    except Failed as error:
        sys.stderr.write(f"The backup list still says that it cannot be restored: {error}\n")


def unpack(
    restic: Restic,
    snapshot: str,
    work: Mapping[str, Any],
    environment: Mapping[str, str],
    isolate: Callable[[], None] | None = None,
) -> None:
    """Have `restore` read a backup. Raises Failed."""
    source = restic.start(
        *("dump", "--no-lock", snapshot, "/" + work["backup"]),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
    assert source.stdout is not None
    variables = NO_IMAGE if work["unpacks"] else environment
    target = shell(work["restore"], variables, stdin=source.stdout, preexec_fn=isolate)
    source.stdout.close()  # restic is to notice when the command reads no more
    source.stdout = None
    _, errors = source.communicate()
    code = target.wait()
    cut_off = source.returncode == -signal.SIGPIPE or b"broken pipe" in errors
    if source.returncode != 0 and not cut_off:  # or the command read no more
        why = last_words(errors, source.returncode)
        raise Failed(f"the backup could not be read: restic: {why}")
    _must_succeed(code, "restore")


def verify(
    restic: Restic,
    work: Mapping[str, Any],
    environment: Mapping[str, str],
    others: Sequence[Restic],
) -> None:
    """Restore a backup beside the service, which it cannot reach, and check it there.

    Without a name it is the last one, which may be among the `others`. The repository notes what
    came of it. Raises Failed.
    """
    environment = {**environment, ON_TRIAL: "true"}
    snapshot = work["trial"]
    if not snapshot:
        restic, snapshot = last_backup([restic, *others])
    _must_be_supported(restic, snapshot)
    restic.unlock()
    volumes = work["volumes"]
    with alone(work["backup"]) as lock, scratch(work, lock) as place:
        if volumes:
            _must_fit(restic, snapshot)
        try:
            unpack(restic, snapshot, work, environment, isolated(place, volumes))
            if work["verify"]:
                isolate = isolated(place, volumes)
                _must_succeed(exit_code(work["verify"], environment, preexec_fn=isolate), "verify")
        except Undecided as error:
            raise Failed(f"backup {snapshot[:8]} was not verified: {error}") from error
        except Failed as error:
            report(restic, work, snapshot, FAILED)
            raise Failed(f"backup {snapshot[:8]} is not good: {error}") from error
    report(restic, work, snapshot, VERIFIED)
    print(f"backup {snapshot[:8]} was restored on trial, and is good", flush=True)


class Undecided(Failed):
    """A restore on trial did not come to its end. That says nothing about the backup."""


def _must_succeed(code: int, command: str) -> None:
    if code == NOT_ISOLATED:
        raise Undecided(
            "this machine does not let a command run apart from the service. Run the service as"
            " root, or allow user namespaces"
        )
    if code in (-signal.SIGKILL, KILLED):
        raise Undecided(f"`{command}` was killed. Perhaps the backup needs more `memory`")
    if code != 0:
        raise Failed(f"`{command}` ended with exit code {code}")


def last_backup(places: Sequence[Restic]) -> tuple[Restic, str]:
    """Return where the last backup is, and its id. Raises Failed without any."""
    found = [
        (seconds(each["time"]), place, str(each["id"]))
        for place in places
        for each in place.snapshots()
        if not is_report(each)
    ]
    if not found:
        raise Failed("there is no backup yet that could be verified")
    _, place, id_ = max(found, key=lambda each: each[0])
    return place, id_


def _must_fit(restic: Restic, snapshot: str) -> None:
    """Raise Failed if the disk of the sandbox has no room for what is restored."""
    told = json.loads(restic.run("stats", "--json", "--no-lock", snapshot))
    disk = os.statvfs(FOLDER)
    free = disk.f_bavail * disk.f_frsize
    if told["total_size"] > free * FILLED_AT_MOST:
        needed, left = (f"{size / 1e6:.0f} MB" for size in (told["total_size"], free))
        raise Failed(
            f"backup {snapshot[:8]} was not verified: it has {needed}, and the agent's disk only"
            f" {left} free"
        )


@contextmanager
def scratch(work: Mapping[str, Any], lock: int) -> Iterator[str]:
    """Yield a folder that can take the place of this one; it is removed afterwards."""
    place = os.path.join(FOLDER, f"trial-{work['backup']}")
    with undone(f"rm -rf {place}", NO_IMAGE, lock):
        shutil.rmtree(place, ignore_errors=True)
        stand_in(place, work["volumes"])
        yield place


def report(restic: Restic, work: Mapping[str, Any], snapshot: str, result: str) -> None:
    """Note in the repository what came of a restore on trial."""
    restic.run(
        *("backup", "--quiet", "--stdin", "--stdin-filename", REPORT, "--host", work["instance"]),
        *("--tag", ",".join((REPORT, result, snapshot[:8], work["framework"]))),
        input=result.encode(),
    )


def if_memory_runs_out_end_this_first() -> None:
    """The server has the same memory: the kernel is never to choose that."""
    with open("/proc/self/oom_score_adj", "w") as file:
        file.write("1000")


def run(arguments: Sequence[str]) -> NoReturn:
    """Run the program; its last line tells why it failed."""
    try:
        main(json.loads(arguments[0]), dict(os.environ))
    except Failed as error:
        sys.stderr.write(f"{error}\n")
        sys.exit(1)
    sys.exit(0)


if __name__ == "__main__":
    run(sys.argv[1:])
