"""Applies Docker's rules to an image's config and svc.yml, and builds commands for `starter`."""

from __future__ import annotations

import contextlib
import os
import pkgutil
import re
import shutil
import signal
from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Any, NamedTuple

from holdfast_executor.containers import lent_python, stored_config
from holdfast_executor.containers.name_files import name_mounts
from holdfast_executor.contract import SANDBOX_IN_CONTAINER
from holdfast_executor.contract.encryption import SUBFOLDER, TEMPORARY, disk_path
from holdfast_executor.contract.entry import Entry
from holdfast_executor.contract.hostname import ENV_HOSTNAME
from holdfast_executor.contract.mounts import LENT
from holdfast_executor.operator_api import Message
from holdfast_executor.preparation import TaskPlan

STARTER = (pkgutil.get_data("holdfast_executor", "linux/starter.py") or b"").decode()
"""Only the top package is sure to be beside the sources: the others may be byte code alone."""
LOADING_VARIABLES = (
    *("LD_PRELOAD", "LD_AUDIT", "LD_DEBUG", "LD_PROFILE", "LD_ORIGIN_PATH", "LD_ASSUME_KERNEL"),
    *("PYTHONEXECUTABLE", "__PYVENV_LAUNCHER__"),
)
"""With these, the loader or an isolated Python would run or write files of the image. The agent
adds the image's variables to those of a launch, so a launch can only make them empty."""
_learned: dict[str, Mapping[str, Any]] = {}
"""The configs that were read on this agent. A later launch may not say where they are."""


class Start(NamedTuple):
    """The arguments and the variables with which the agent starts a program in an image."""

    arguments: tuple[str, ...]
    environment: Mapping[str, str]


class ImageEntry:
    """The way into the image of one task. Its containers need `volumes`."""

    def __init__(self, plan: TaskPlan, entry: Entry, no_cores: bool = False) -> None:
        self._plan = plan
        self._entry = entry
        self._no_cores = no_cores
        self._config = entry.config or {}
        self._volumes: list[Message] = []
        self._folder = os.path.join(os.path.realpath(plan.sandbox), f".{plan.mark}.lent")
        self._image_variables = _variables_of(self._config)
        self.variables: dict[str, str] = {}
        if hostname := plan.launch.hostname:
            self.variables[ENV_HOSTNAME] = hostname
            self.variables["HOSTNAME"] = plan.environment.get("HOSTNAME", hostname)
        if plan.environment.get("TMPDIR") == f"{SANDBOX_IN_CONTAINER}/{TEMPORARY}":
            # An entry point that drops root can no longer pass through the sandbox.
            self.variables["TMPDIR"] = f"{LENT}/{lent_python.TEMPORARY}"
            source = os.path.join(os.path.realpath(plan.sandbox), TEMPORARY)
            self._volumes.append(lent_python.volume_of(lent_python.TEMPORARY, source, "RW"))

    def learn(self) -> str:
        """Read the image's config if the launch lacks it. Return why the task cannot do without."""
        entry = self._entry
        image = (self._plan.launch.container or {})["mesos"]["image"]["docker"]["name"]
        try:
            if entry.config is None or self._drops_root:  # a launch has only some of the variables
                if image not in _learned:
                    _learned[image] = stored_config.read_config(image, entry.store, entry.archives)
                self._image_variables = _variables_of(_learned[image])
            if entry.config is None:
                self._config = _learned[image]
        except stored_config.ERRORS as error:
            has_command = self._plan.launch.command or entry.entrypoint is not None
            if entry.config is None and not (has_command and (entry.user or os.geteuid() != 0)):
                return (
                    f"cannot read the ENTRYPOINT and USER of {image} on the agent: {error}. Let the"
                    " scheduler reach the registry, or set the task's `entrypoint` and `user`"
                )
        return ""

    @cached_property
    def _lent(self) -> tuple[list[Message], list[str]]:
        return lent_python.lend(self._folder)

    @property
    def volumes(self) -> list[Message]:
        return self._lent[0] + self._volumes

    @property
    def user(self) -> str:
        return self._entry.user or str(self._config.get("User") or "")

    @property
    def workdir(self) -> str:
        """Return the image's WORKDIR; "" if its config is unknown."""
        return os.path.join("/", self._config.get("WorkingDir") or "") if self._config else ""

    @property
    def has_other_user(self) -> bool:
        """Return whether the task's user is another than root."""
        return self.user.partition(":")[0] not in ("", "0", "root")

    @property
    def _drops_root(self) -> bool:
        return os.geteuid() == 0 and self.has_other_user

    def close(self) -> None:
        with contextlib.suppress(FileNotFoundError):  # nothing was started, or not by root
            shutil.rmtree(self._folder)

    @property
    def stop_signal(self) -> int:
        return signal_number(self._entry.stop_signal or str(self._config.get("StopSignal")))

    def first(
        self, command: str, wait_for: str, environment: Mapping[str, str], pipes: Sequence[str]
    ) -> Start:
        """Return the start of a container, which runs the image's own command if `command` is
        empty. Raises ValueError and OSError."""
        words = ["/bin/sh", "-c", command] if command else command_of(self._entry, self._config)
        if wait_for or self._entry.paused:
            words = []
        elif not any(words[:1]):
            raise ValueError("the image has no ENTRYPOINT or CMD; set the task's `args` or `cmd`")
        plan = self._plan
        mounts = (*(plan.launch.mounts or ()), *name_mounts(plan))
        return self.command(
            words,
            environment,
            pipes=pipes,
            mounts=[(real_source(plan, m.source), m.target) for m in mounts],
            external=_external_paths(plan),
            given=[real_source(plan, path) for path in _given_paths(plan)],
            wait_for=wait_for,
            paused=self._entry.paused,
        )

    def command(
        self, words: Sequence[str], environment: Mapping[str, str], **order: object
    ) -> Start:
        """Return what runs a program of the image as the task's user, with these variables.

        The starter runs without the variables that would load a file of the image. It gives them
        back to the program.
        """
        wanted = {**self._image_variables, **environment}
        harmless = dict.fromkeys(LOADING_VARIABLES, "")
        if self._drops_root:
            harmless.update((name, "") for name in wanted if name.startswith("LD_"))
            harmless["LC_ALL"] = "C"  # any other locale can name a library for its character set
        order.update(
            user=self.user,
            folder="." if self._plan.launch.command else self.workdir,
            withheld={name: wanted.get(name, "") for name in harmless},
            no_cores=self._no_cores,
            hostname=self._plan.launch.hostname,
        )
        arguments = (*self._lent[1], "-c", f"{STARTER}\nmain(**{order!a})", *words)
        return Start(arguments, {**environment, **harmless})


def _variables_of(config: Mapping[str, Any]) -> dict[str, str]:
    return dict(each.partition("=")[::2] for each in config.get("Env") or ())


def command_of(entry: Entry, config: Mapping[str, Any]) -> list[str]:
    """Return the program and its arguments. Another entry point also discards the image's CMD."""
    if entry.entrypoint is not None:
        return [*entry.entrypoint, *(entry.args or ())]
    args = config.get("Cmd") if entry.args is None else entry.args
    return [*(config.get("Entrypoint") or ()), *(args or ())]


def signal_number(text: str) -> int:
    """Return the signal of SIGINT, int, 2 or RTMIN+3; for other texts SIGTERM, as Docker does."""
    names = {name[3:]: int(number) for name, number in signal.Signals.__members__.items()}
    for number in range(1, signal.NSIG):
        real_time = f"RTMIN{number - signal.SIGRTMIN:+}", f"RTMAX{number - signal.SIGRTMAX:+}"
        names.update(dict.fromkeys((str(number), *real_time), number))
    return names.get(text.upper().replace("SIG", "", 1), signal.SIGTERM)


def with_remedy(line: str) -> str:
    """Explain the last line of an image that may have expected root, or its own user."""
    if os.geteuid() == 0 or not re.search("(?i)permission denied|not permitted", line):
        return line
    return (
        f"{line}. The image runs as `scheduler.user`, not as its own user. Use an image that works"
        " as any user, or a service with `scheduler.user: root` if your operator allows that"
    )


def real_source(plan: TaskPlan, path: str) -> str:
    """Return a path of the sandbox without the link that an encrypted disk has as its name."""
    name, *rest = path.split("/")
    return os.path.join(disk_path(name), SUBFOLDER, *rest) if name in plan.in_subfolders else path


def _external_paths(plan: TaskPlan) -> list[str]:
    """Return where the image has writable external volumes."""
    return [
        volume["container_path"]
        for volume in (plan.launch.container or {}).get("volumes", ())
        if volume["source"]["type"] in ("DOCKER_VOLUME", "CSI_VOLUME")
        and volume["mode"] == "RW"
        and os.path.isabs(volume["container_path"])
    ]


def _given_paths(plan: TaskPlan) -> list[str]:
    """Return the volumes and files in the sandbox that the task's user must own."""
    return [
        *(volume.path for volume in plan.persistent),
        *(mount.source for mount in plan.launch.mounts or () if mount.writable),
        *(secret.file for secret in plan.launch.secrets if secret.file),
        *(template.destination for template in plan.launch.templates),
    ]
