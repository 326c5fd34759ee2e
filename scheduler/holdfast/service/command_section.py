"""Reads what a task runs, and as whom: its `cmd`, or the command of its image."""

import re
from dataclasses import replace

from holdfast.inputs.document import Scalar
from holdfast.inputs.section import Section
from holdfast.service.model import TaskSpec

_USER = re.compile(r"\w[\w.$-]{0,63}(:\w[\w.$-]{0,63})?", re.ASCII)


def with_command(task: TaskSpec, section: Section, has_image: bool) -> TaskSpec:
    """Return the task with its keys `args`, `entrypoint` and `user`."""
    for key in filter(section.has, ("args", "entrypoint", "user")):
        if not has_image:
            other = "scheduler.user" if key == "user" else "cmd"
            section.error(key, f"needs a pod with an `image`; without an image, use `{other}`")
        elif key != "user" and section.has("cmd"):
            why = "cannot be used with `cmd`, which replaces the image's whole command; remove one"
            section.error(key, why)
    if has_image and "cmd" in section.node.entries and not section.has("cmd"):
        section.error("cmd", "has no value; give it one, or remove the key to run the image's")
    user = section.text("user", "")
    if user and not _USER.fullmatch(user):
        section.error("user", f"expected USER or USER:GROUP, as names or numbers; found {user!r}")
    if section.has("cmd") or not has_image:
        return replace(task, user=user)
    entrypoint, args = _words(section, "entrypoint"), _words(section, "args")
    if entrypoint == ("",):  # Docker's way to write an empty list
        entrypoint = ()
    if entrypoint == () and not args:
        section.error("entrypoint", "names no program; name one here or in `args`")
    return replace(
        task,
        runs_image=True,
        entrypoint=entrypoint,
        args=args,
        user=user,
        kill_signal=task.kill_signal if section.text("kill-signal", "") else None,
    )


def _words(section: Section, key: str) -> tuple[str, ...] | None:
    """Return the texts of a list, also empty ones; None without the key."""
    words = []
    for entry in section.items(key, "texts, one for each argument"):
        if isinstance(entry.node, Scalar) and "\0" not in entry.node.text:
            words.append(entry.node.text)
        else:
            section.unexpected(entry, "a text")
    return tuple(words) if section.has(key) else None
