"""The first program in an image. It sets host name, user and output, then runs the command.

This text is the argument of `python -c`, so it imports nothing of the executor. It starts as
`scheduler.user`, and can only give up rights.
"""

from __future__ import annotations

import os
import signal
import stat
import sys
from collections.abc import Mapping, Sequence

SANDBOX_GROUP = 60999
"""A group that distributions leave unused. Through it a task's user reads the sandbox of root."""
LARGEST_ID = 2**31 - 1
LONGEST_TABLE = 4 * 1024 * 1024
PR_SET_NO_NEW_PRIVS = 38
CLONE_NEWUTS, CLONE_NEWUSER = 0x04000000, 0x10000000
NOT_FOUND, NOT_EXECUTABLE = 127, 126
NO_SHELL = (
    "the image has no /bin/sh, which each `cmd` needs. Use `args` for a task, `http` or `tcp` for a"
    " check, and a ONCE task in place of a hook. With `holdfast exec`, name a program of the image"
)


def main(
    user: str,
    folder: str,
    withheld: Mapping[str, str],
    no_cores: bool,
    pipes: Sequence[str] = (),
    mounts: Sequence[tuple[str, str]] = (),
    external: Sequence[str] = (),
    given: Sequence[str] = (),
    wait_for: str = "",
    paused: bool = False,
    hostname: str = "",
) -> None:
    """Run the program in the arguments, if any, after all writers of the pipe `wait_for` have left.

    `pipes` take stdout and stderr. `given` are the paths in the sandbox that the user must own.
    `mounts` pairs paths in the sandbox with their targets. `external` has the external volumes.
    `withheld` has the variables that only the program may get; it gets none of the empty ones.
    """
    for number in (signal.SIGINT, signal.SIGPIPE, signal.SIGXFSZ):  # Python has changed these
        signal.signal(number, signal.SIG_DFL)
    if pipes:
        redirect(pipes)
    with open("/proc/self/environ", "rb") as file:  # Python adds LC_CTYPE to os.environ
        variables = dict(each.partition(b"=")[::2] for each in file.read().split(b"\0") if each)
    if no_cores:
        import resource

        resource.setrlimit(resource.RLIMIT_CORE, (0, resource.getrlimit(resource.RLIMIT_CORE)[1]))
    for source, target in mounts:
        check_mount(source, target)
    if hostname:
        set_hostname(hostname)
    given = [*given, *filter(open_if_new, external)]
    # Mesos starts in the WORKDIR, or else in the sandbox, where `chown -R .` would do harm.
    os.chdir(folder or ("/" if os.path.samefile(".", os.environ["MESOS_SANDBOX"]) else "."))
    stay_in_container()
    os.umask(0o022)
    variables.setdefault(b"HOME", os.fsencode(become(user, given, bool(pipes))))
    variables.setdefault(b"HOSTNAME", os.fsencode(os.uname().nodename))
    for name, value in withheld.items():
        variables.pop(os.fsencode(name), None)
        if value:
            variables[os.fsencode(name)] = os.fsencode(value)
    if paused:
        os.write(1, b"This task is PAUSED until it is resumed\n")
        signal.pause()
    if wait_for:
        os.read(os.open(wait_for, os.O_RDONLY), 1)
    if sys.argv[1:]:
        run(sys.argv[1:], variables)


def redirect(pipes: Sequence[str]) -> None:
    """Write to the pipes. They lose their names, so any user may open them as /dev/stdout."""
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    for number, path in enumerate(pipes, 1):
        os.dup2(os.open(path, os.O_WRONLY | os.O_NOFOLLOW), number)
        os.unlink(path)
        os.fchmod(number, 0o622)


def check_mount(source: str, target: str) -> None:
    """Exit unless the target shows that path of the sandbox. Mesos has mounted it by its name, so a
    hook or a storage driver may have put something else there since the executor has looked."""
    path = os.path.join(os.path.realpath(os.environ["MESOS_SANDBOX"]), source)
    are_files = os.path.isfile(path) and os.path.isfile(target)  # each start replaces a secret
    if os.path.realpath(path) != path or not (are_files or os.path.samefile(path, target)):
        sys.exit(
            f"{source} is not mounted at {target}, so nothing was started. Check that no hook or"
            " task replaces it by a link"
        )


def stay_in_container() -> None:
    """Exit if the current folder is outside the root folder. A link into /proc can lead there, and
    a server can make one after the executor has looked."""
    try:
        name = os.getcwd()  # before 2.27, glibc returns "(unreachable)/..." in place of an error
        if os.path.isabs(name):
            return
    except OSError as error:
        name = str(error.strerror)
    sys.exit(
        f"the WORKDIR is not in the container ({name}), so nothing was started. Check that no link"
        " leads from it into /proc"
    )


def set_hostname(name: str) -> None:
    """Continue in a new UTS namespace with this host name, or exit.

    Mesos creates such a namespace only for a container network, and starts checks and the commands
    of operators outside this one. A user other than root also needs a user namespace, in which the
    user keeps its id. Checks and commands join that of the task, or Linux would not let them see
    the server's files in /proc.
    """
    import ctypes

    libc = ctypes.CDLL(None, use_errno=True)
    uid, gid = os.geteuid(), os.getegid()
    maps = {"setgroups": "deny", "uid_map": f"{uid} {uid} 1", "gid_map": f"{gid} {gid} 1"}
    try:
        if uid and (task := namespaces_of_task()):
            if not any(libc.setns(each, 0) for each in task):
                return
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        if libc.unshare(CLONE_NEWUTS | (CLONE_NEWUSER if uid else 0)):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        for file_name, text in maps.items() if uid else ():
            with open(f"/proc/self/{file_name}", "w") as file:
                file.write(text)
        if libc.sethostname(name.encode(), len(name)):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    except OSError as error:
        needs = "user namespaces for `scheduler.user`" if uid else "tasks CAP_SYS_ADMIN"
        sys.exit(
            f"cannot set the host name {name} ({error.strerror}), so nothing was started. The agent"
            f" must allow {needs}. If the server's data does not depend on the name, remove the"
            " pod's `hostname`"
        )


def namespaces_of_task() -> list[int]:
    """Open the user and UTS namespaces of the oldest process in this container that has its own."""
    mounts, users = os.readlink("/proc/self/ns/mnt"), os.readlink("/proc/self/ns/user")
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            if os.readlink(f"/proc/{pid}/ns/mnt") != mounts:
                continue
            if os.readlink(f"/proc/{pid}/ns/user") != users:
                with open(f"/proc/{pid}/stat", "rb") as file:
                    started = int(file.read().rpartition(b")")[2].split()[19])
                opened = [
                    os.open(f"/proc/{pid}/ns/{kind}", os.O_RDONLY) for kind in ("user", "uts")
                ]
                found.append((started, opened))
        except OSError:  # it has ended, or belongs to another user
            continue
    return min(found)[1] if found else []


def open_if_new(volume: str) -> bool:
    """Let all users pass through an empty external volume of root. Return whether it is one."""
    try:
        found = os.stat(volume)
        with os.scandir(volume) as entries:
            if found.st_uid != 0 or any(each.name != "lost+found" for each in entries):
                return False
        if os.listdir(volume):
            os.rmdir(f"{volume}/lost+found")  # initdb refuses it
        os.chmod(volume, stat.S_IMODE(found.st_mode) | 0o011)
    except OSError:  # fsck has saved files, or this user may not change the volume
        return False
    return True


def become(user: str, given: Sequence[str], is_first: bool) -> str:
    """Change to the user if this process is root, and return the home folder.

    Only the first process of a container changes the sandbox. Later, a user who owns /mnt in the
    image may have put a link on the way there.
    """
    users, groups = table("/etc/passwd", 6), table("/etc/group", 4)
    if os.geteuid() != 0:
        import ctypes

        if ctypes.CDLL(None).prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0):
            sys.exit("cannot disable the setuid programs of the image")
        return resolve(str(os.geteuid()), users, groups)[2]
    uid, gids, home = resolve(user, users, groups)
    if uid != 0:
        sandbox = os.environ["MESOS_SANDBOX"]
        if is_first:
            os.chown(sandbox, -1, SANDBOX_GROUP)
        for path in given:
            give(os.path.join(os.path.realpath(sandbox), path), uid, gids[0])
        for number in range(3):
            if os.isatty(number) or stat.S_ISFIFO(os.fstat(number).st_mode):
                os.fchown(number, uid, -1)
        gids.append(SANDBOX_GROUP)
    if user:
        os.setgroups(gids)
        os.setgid(gids[0])
        os.setuid(uid)
    return home


def table(path: str, columns: int) -> list[list[str]]:
    """Return the valid rows of /etc/passwd or /etc/group. An image need not have these files."""
    if not os.path.isfile(path):
        return []
    with open(path, errors="replace") as file:
        rows = [line.strip().split(":") for line in file.read(LONGEST_TABLE).splitlines()]
    return [row for row in rows if len(row) >= columns and row[2].isdecimal()]


def resolve(
    text: str, users: list[list[str]], groups: list[list[str]]
) -> tuple[int, list[int], str]:
    """Return the id, the groups (its own first) and the home of USER[:GROUP], by Docker's rules."""
    user, _, group = text.partition(":")
    uid = id_of(user or "0", users, "/etc/passwd")
    rows = [row for row in users if row[0] == user] or [r for r in users if int(r[2]) == uid]
    name, gid, home = (rows[0][0], rows[0][3], rows[0][5]) if rows else (None, "0", "/")
    others = [] if group else [int(row[2]) for row in groups if name in row[3].split(",")]
    return uid, [id_of(group or gid, groups, "/etc/group"), *others], home or "/"


def id_of(name: str, rows: list[list[str]], path: str) -> int:
    ids = {"root": "0", **{row[0]: row[2] for row in reversed(rows)}}
    found = name if name.isdecimal() else ids.get(name)
    if found is None or int(found) > LARGEST_ID:
        sys.exit(
            f"the image's {path} has no {name!r}. Set the task's `user` to a name from that file,"
            f" or to a number up to {LARGEST_ID}"
        )
    return int(found)


def give(path: str, uid: int, gid: int) -> None:
    """Make the user the owner of a file or folder of root, unless a link leads there.

    The user also gets another user's folder that has only its own files, as after a restore.
    A private file that the user of another task has got becomes readable for both.
    """
    if not os.path.lexists(path):
        return
    opened = f"/proc/self/fd/{os.open(path, os.O_PATH | os.O_NOFOLLOW)}"
    if os.readlink(opened) != os.path.normpath(path):
        return
    found = os.stat(opened)
    if found.st_uid == 0 or (found.st_uid != uid and owners_in(opened) - {0} == {uid}):
        try:
            os.chown(opened, uid, gid)
        except OSError as error:  # some network file systems have fixed owners, and let all write
            sys.stderr.write(f"cannot give {path} to user {uid}: {error.strerror}\n")
    elif found.st_uid != uid and found.st_mode == stat.S_IFREG | 0o600:
        os.chown(opened, -1, SANDBOX_GROUP)
        os.chmod(opened, 0o640)


def owners_in(folder: str) -> set[int]:
    try:
        return {os.lstat(os.path.join(folder, name)).st_uid for name in os.listdir(folder)}
    except (NotADirectoryError, FileNotFoundError):  # it is a file, or a server works in it
        return set()


def run(words: list[str], variables: dict[bytes, bytes]) -> None:
    try:
        os.execvpe(words[0], words, variables)
    except OSError as error:
        is_missing = isinstance(error, FileNotFoundError)
        is_shell = words[0] in ("sh", "/bin/sh")
        why = "the image lacks this program, or its interpreter" if is_missing else error.strerror
        text = NO_SHELL if is_missing and is_shell else f"cannot run {words[0]}: {why}"
        sys.stderr.write(f"{text}\n")
        sys.exit(NOT_FOUND if is_missing else NOT_EXECUTABLE)
