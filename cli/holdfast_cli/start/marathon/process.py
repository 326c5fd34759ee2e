"""Translates what apps and containers of pods have in common: command, resources and files."""

import math
import posixpath
import re
import shlex

from holdfast.service.sandbox_files import fetched_name
from holdfast_cli.start.marathon.draft import Pod, Task
from holdfast_cli.start.marathon.fields import Fields
from holdfast_cli.start.marathon.variables import secret_path

_ARCHIVES = (".tar", ".gz", ".tgz", ".bz2", ".tbz2", ".xz", ".txz", ".zip")
_ONE_PROGRAM = re.compile(r"(?!(\.|source|eval|command|time) )[\w./-]+( [^;&|\n]*)?")


def in_sandbox(path: str) -> str:
    """Return the path as a word for the shell. A relative path is in the sandbox."""
    return ("" if posixpath.isabs(path) else '"$MESOS_SANDBOX"/') + shlex.quote(path)


def link_in_sandbox(source: str, path: str) -> str:
    """Return the command that makes the path a link to the source."""
    folder = posixpath.dirname(path)
    prepare = f"mkdir -p {in_sandbox(folder)} && " if folder else ""
    return f"{prepare}ln -sfT {in_sandbox(source)} {in_sandbox(path)}"


def set_command(pod: Pod, task: Task, shell: str, args: list[str], user: str) -> None:
    if shell and args:
        task.source.error("", "has both a shell command and arguments; remove one of them")
    elif not (shell or args or pod.image):
        task.source.error("", "has neither a command nor an image; add one of them")
    elif shell and pod.under_docker:
        task.keys["cmd"] = _in_place_of_shell(shell)
    elif shell or not pod.image:
        task.keys["cmd"] = shell or f"exec {shlex.join(args)}"
    elif args:
        task.keys["args"] = args
        if not (pod.under_docker or "entrypoint" in task.keys):
            why = "if the image has no ENTRYPOINT, put the first word of its CMD before `args`"
            task.source.note("", f"{why}, as Mesos did")
    if not pod.image:
        if pod.user not in ("", user or "root"):
            task.source.error("user", "tasks without an image run as one user; give all the same")
        pod.user = user or "root"
    elif user and pod.under_docker:
        why = "Docker ran the app as the image's USER, and so does Holdfast; `user` changes that"
        task.source.note("user", f"left out: {why}")
    elif user:
        task.keys["user"] = user
    elif not (shell or pod.under_docker):
        why = "now runs as the image's USER, and not in the sandbox"
        task.source.note("", f"{why}; if it needs that, use `user: root` and absolute paths")


def _in_place_of_shell(command: str) -> str:
    """Add `exec` where that is safe, so that no shell stays between the executor and the server."""
    if re.search(r"(^|[;&|])[^\S\n]*exec\s", command, re.MULTILINE):
        return command
    if _ONE_PROGRAM.fullmatch(command):
        return f"exec {command}"
    return command


def read_resources(task: Task, resources: Fields) -> None:
    task.keys["cpus"] = resources.number("cpus", 1) or 0.01  # for 0, Mesos gave its minimum
    task.keys["memory"] = math.ceil(resources.number("mem", 128)) or 32
    task.keys["gpus"] = resources.whole("gpus") or None
    limits = task.source.child("resourceLimits")
    task.keys["resource-limits"] = {
        ours: limits.text(key) if isinstance(limits.values[key], str) else limits.number(key)
        for key, ours in (("cpus", "cpus"), ("mem", "memory"))
        if limits.has(key)
    }


def read_grace_period(task: Task, owner: Fields, key: str) -> None:
    """Without the key Mesos allows a few seconds, which is too short for a server with data."""
    task.keys["kill-grace-period"] = math.ceil(owner.number(key, 30))


def read_pull_secret(pod: Pod, image: Fields) -> None:
    if image.has("pullConfig"):
        pod.keys["image-pull-secret"] = secret_path(pod, image.child("pullConfig"))


def read_linux(pod: Pod, owner: Fields) -> None:
    info = owner.child("linuxInfo")
    seccomp, ipc = info.child("seccomp"), info.child("ipcInfo")
    mode = ipc.choice("mode", "", "PRIVATE", "SHARE_PARENT")
    keys = {
        "seccomp-profile-name": seccomp.text("profileName"),
        "seccomp-unconfined": seccomp.flag("unconfined"),
        "ipc-mode": mode if mode == "PRIVATE" else "",
        "shm-size": ipc.whole("shmSize"),
    }
    for key, value in keys.items():
        if value and pod.keys.setdefault(key, value) != value:
            info.note("", f"left out: `{key}` is the same for the whole pod; check its value")


def read_artifacts(pod: Pod, task: Task, key: str) -> None:
    for artifact in task.source.children(key):
        uri = artifact.required("uri")
        name = fetched_name(uri)
        target = posixpath.normpath(artifact.text("destPath") or name)
        if not pod.fetch((artifact, "uri"), uri, target, artifact.flag("cache")):
            artifact.skip(*artifact.values)
            continue
        mode = 755 if artifact.flag("executable") else 644
        step = f"install -D -m {mode} {in_sandbox(name)} {in_sandbox(target)}"
        if target == name:
            step = f"chmod +x {in_sandbox(name)}" if mode == 755 else ""
        if step and not task.run_first(step):
            artifact.note("", f"is fetched as the plain file {name}; begin a `cmd` with: {step}")
        if name != posixpath.basename(uri.strip()) and not artifact.text("destPath"):
            text = f"is saved as {name}, but Mesos kept the text from ? or # on in the file's name"
            artifact.note("uri", f"{text}; check how the command names the file")
        if not artifact.flag("extract", True) and name.endswith(_ARCHIVES):
            artifact.note("extract", "left out: the archive is kept, but is also unpacked")
        elif target.endswith(_ARCHIVES) and not name.endswith(_ARCHIVES):
            artifact.note("destPath", "is not unpacked; if you need that, unpack it in `cmd`")
