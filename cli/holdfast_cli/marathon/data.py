"""Refuses an app whose server would write its data beside its volumes."""

import re
from posixpath import isabs, normpath

from holdfast_cli.marathon.draft import Pod, Task
from holdfast_executor.contract.mounts import is_within

_DATA_VARIABLE = re.compile(r"PGDATA|(.*_)?DATA_?(DIR|DIRECTORY|PATH)", re.IGNORECASE)
_SANDBOX = re.compile(r"\$\{?MESOS_SANDBOX\}?|/mnt/mesos/sandbox")


def check_data(pod: Pod) -> None:
    for task in pod.tasks.values():
        for name in task.env:
            if name.startswith("DVDI_VOLUME_NAME"):
                why = f"the volume in {name} would not be mounted; declare it as `external`"
                task.source.error("", why)
            elif pod.has_data and task.env[name] and _DATA_VARIABLE.fullmatch(name):
                _check_variable(pod, task, name)
    used = {source.partition("/")[0] for path, source in pod.mounted.items() if path != source}
    for name in pod.named("volumes"):
        if name not in used and not isabs(name):
            _check_use(pod, name)
    if not pod.has_data:
        why = "has no volume, and loses its files at each restart; if it keeps data, add a `volume`"
        pod.source.note("id", why)


def _check_variable(pod: Pod, task: Task, name: str) -> None:
    """Check a variable that names the folder of the data."""
    folder, volumes = normpath(task.env[name]), pod.named("volumes")
    if found := _SANDBOX.match(folder):
        folder = folder[found.end() + 1 :]
    top = folder.partition("/")[0]
    if pod.image and top in volumes:  # the image's working directory need not be the sandbox
        mount = volumes[top]["mount"] = volumes[top]["mount"] or f"/{top}"
        pod.mounted[mount] = top
        task.env[name] = mount + folder.removeprefix(top)
        task.source.note(
            "",
            f"{name} is now {task.env[name]}, which is on the volume. With the former path, the"
            " old app may have its data only in its container: copy the data BEFORE you stop it",
        )
        return
    others = (*pod.named("host-volumes").values(), *pod.named("external-volumes").values())
    kept = [*volumes, *(each["container-path"] for each in others)]
    kept += [path for path, source in pod.mounted.items() if source.partition("/")[0] in volumes]
    is_adrift = pod.image and not isabs(task.env[name])
    if is_adrift or not any(is_within(folder, path) for path in kept):
        task.source.error(
            "",
            f"data would be lost at each restart, because {name} is {task.env[name]!r}, which is on"
            f" no volume. Set it to the absolute path of a folder in {kept[-1]}",
        )


def _check_use(pod: Pod, name: str) -> None:
    """Check a persistent volume that is only in the sandbox."""
    texts = (text for task in pod.tasks.values() for text in task.texts() if name in text)
    word = re.compile(rf"""(?:^|[\s=:,'"<>]|(?:\.|PWD\}}?|\)|`|")/){re.escape(name)}(?![\w.-])""")
    uses = [text for text in texts if word.search(_SANDBOX.sub(".", text))]
    if any(_SANDBOX.search(text) or not pod.image for text in uses):
        return
    # A `cmd` starts in the sandbox, as it did under Mesos, unless the image has a WORKDIR.
    has_cmd = all("cmd" in task.keys for task in pod.tasks.values())
    if (uses and has_cmd and not pod.under_docker) or (pod.files and not pod.image):
        pod.source.note("id", f"check that the server keeps its data in $MESOS_SANDBOX/{name}")
        return
    entry = f'{{"hostPath": "{name}", "containerPath": "/FOLDER/OF/THE/DATA", "mode": "RW"}}'
    mount = f", or add the volume {entry}" if pod.image else ""
    pod.source.error(
        "id",
        f"nothing uses the persistent volume {name!r}, so data would be lost at each restart. Name"
        f" $MESOS_SANDBOX/{name} in the command{mount}",
    )
