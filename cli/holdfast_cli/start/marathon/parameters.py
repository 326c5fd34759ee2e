"""Translates `docker.parameters`, which are options of `docker run`."""

import math
import re
import shlex
from posixpath import isabs

from holdfast.service.writer import Raw
from holdfast_cli.start.marathon.draft import Pod, Task
from holdfast_cli.start.marathon.external import add_external, of_driver
from holdfast_cli.start.marathon.fields import Fields
from holdfast_cli.start.marathon.hostname import read_hostname
from holdfast_cli.start.marathon.volumes import container_path, mount_host_path

_VOLUME = re.compile(r"(?:(.*):)?(/[^:]*)(?::([a-zA-Z,]+))?")
_LIMIT = re.compile(r"([a-z]+)=(-?[0-9]{1,19})(?::(-?[0-9]{1,19}))?")
_SIZE = re.compile(r"([0-9]{1,15})([kmg]?)b?")
_MEGABYTES = {"": 2**-20, "k": 2**-10, "m": 1, "g": 1024}
_ADVICE = {
    "log-.*": "read the output with `holdfast logs`",
    "net.*|dns.*|add-host|link|publish.*|expose": "use `networks` and `ports`",
    "uts": "without `hostname`, a pod in the host's network has the name of its agent",
    "cpu.*|memory.*|oom-.*": "use `cpus`, `memory` and `resource-limits`",
    "env.*": "write the variables into `env` or `secrets`",
    "tmpfs": "name the path in `scratch`",
    "(?s).*": "if the app needs it, configure it in the image or on the agents",
}


def read_parameters(pod: Pod, task: Task, docker: Fields) -> None:
    given = [(at, at.required("key"), at.text("value")) for at in docker.children("parameters")]
    # Mesos gives Docker the driver of an external volume for all volumes.
    drivers = ["local", *(v.get("driver-name") for v in pod.named("external-volumes").values())]
    drivers += [value for _, key, value in given if key == "volume-driver"]
    for at, key, value in given:
        if key in ("net", "network"):
            pod.docker_network = value
        pod.shares_uts |= (key, value) == ("uts", "host")
        if key == "volume" and (found := _VOLUME.fullmatch(value)):
            name, path, flags = found.groups("")
            writes = "ro" not in flags.split(",")
            if isabs(name):
                mount_host_path(pod, task, at, name, container_path(path), writes)
            else:
                add_external(pod, at, name, container_path(path), writes, of_driver(drivers[-1]))
            if flags not in ("", "ro", "rw"):
                at.note(
                    "", f"left out: the flags {flags}, except ro; set them on the agent's mount"
                )
        elif key in ("v", "volume", "volumes", "volumes-from", "mount"):
            at.error("", "its data would not be on a volume; use the key `volume` with NAME:/PATH")
        elif key == "hostname":
            read_hostname(pod, at, value)
        elif key == "workdir":
            if not task.run_first(f"cd {shlex.quote(value)}"):
                why = "the server would start in the image's WORKDIR, and might keep its data there"
                at.error("", f"{why}. Give the app a `cmd`, or remove this parameter")
        elif key != "volume-driver" and not _translate(pod, task, at, key, value):
            advice = next(text for keys, text in _ADVICE.items() if re.fullmatch(keys, key))
            at.note("", f"left out: Docker's option {key}; {advice}")


def _translate(pod: Pod, task: Task, at: Fields, key: str, value: str) -> bool:
    """Return whether svc.yml has a key for the option."""
    name, equals, text = value.partition("=")
    path = key
    match key:
        case "env" if equals:
            task.env[name] = text
            path = f"env.{name}"
        case "label":
            task.keys.setdefault("labels", {})[name] = text
            path = f"labels.{name}"
        case "user":
            task.keys["user"] = value
        case "entrypoint" if "cmd" not in task.keys:
            task.keys["entrypoint"] = [value] if value else Raw("[]")
        case "stop-signal":
            task.keys["kill-signal"] = "SIG" + value.upper().removeprefix("SIG")
            path = "kill-signal"
        case "shm-size" if size := _SIZE.fullmatch(value.lower()):
            pod.keys["shm-size"] = math.ceil(int(size[1]) * _MEGABYTES[size[2]])
        case "ulimit" if limit := _LIMIT.fullmatch(value):
            soft, hard = int(limit[2]), int(limit[3] or limit[2])
            pod.named("rlimits")[f"RLIMIT_{name.upper()}"] = {"soft": soft, "hard": hard}
            path = f"rlimits.RLIMIT_{name.upper()}"
        case _:
            return False
    task.origins[path] = (at, "value")
    return True
