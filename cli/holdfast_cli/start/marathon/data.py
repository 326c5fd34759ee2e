"""Refuses an app whose server would write its data beside its volumes."""

import re
from collections.abc import Iterator
from posixpath import join, normpath

from holdfast_cli.start.marathon.draft import Pod, Task
from holdfast_cli.start.marathon.images import official_name, parsed
from holdfast_cli.start.marathon.process import link_in_sandbox
from holdfast_executor.contract import SANDBOX_IN_CONTAINER
from holdfast_executor.contract.mounts import is_within

_DATA_VARIABLE = re.compile(r"PGDATA|path\.data|(.*_)?DATA_?(DIR|DIRECTORY|PATH)", re.IGNORECASE)
_DATA_OPTION = re.compile(r"""(-data-?dir|-dbpath|path\.data|tsdb\.path)[= ]["']?(/[^\s"';&|,]*)""")
_OF_SERVERS = tuple(
    (re.compile(rf"\b(?:{server})\b"), re.compile(rf""" ({option})[= ]?["']?(/[^\s"';&|,]*)"""))
    for server, option in (("redis|valkey", "--dir"), ("postgres|pg_ctl", "-D"))
)
"""Options that name the data's folder only after these programs or images."""
_NO_FOLDER = re.compile(r"|(?s:.*://.*)|-?[0-9]+|true|false|yes|no|on|off", re.IGNORECASE)
_SANDBOX = re.compile(r"(?:\$\{?MESOS_SANDBOX\}?|/mnt/mesos/sandbox)")
_TOO_SMALL_FOR_DATA_MB = 32
_PGDATA_BEFORE_18 = "/var/lib/postgresql/data"
_REPLACED = {
    ("postgres", "PGDATA"): ["/var/lib/postgresql", _PGDATA_BEFORE_18],
    ("redis", "dir"): ["/data"],
    ("mysql", "datadir"): ["/var/lib/mysql"],
    ("mariadb", "datadir"): ["/var/lib/mysql"],
    ("mongo", "dbpath"): ["/data/db", "/data/configdb"],
}
"""The `VOLUME`s that an official image leaves empty if this setting names another folder."""


def check_data(pod: Pod) -> None:
    for task in pod.tasks.values():
        for name in pod.in_sandbox if pod.image else ():
            _use_mount(pod, task, name)
        line = " ".join((parsed(pod.image).repository, *task.texts()))
        options = [*_DATA_OPTION.findall(line), *(_server_options(line) if pod.has_data else ())]
        for name, folders in (*_data_variables(task), *options):
            for folder in re.split(", *(?=/)", folders):
                _check_folder(pod, task, name.lstrip("-"), folder)
        _check_version(pod, task)
    used = [source for path, source in pod.mounted.items() if path != source]
    for name in pod.in_sandbox:
        if not any(is_within(source, name) for source in used):
            _check_use(pod, name)
    if not pod.has_data:
        why = "has no writable volume, and loses its files at each restart"
        pod.source.note("", f"{why}; if it keeps data, add a `volume`")


def _server_options(line: str) -> Iterator[tuple[str, str]]:
    """Yield the last option for the data's folder in each command of a known server."""
    for command in re.split(r"[;&|\n]", line):
        for server, option in _OF_SERVERS:
            if found := server.search(command):
                yield from option.findall(command, found.end())[-1:]


def _data_variables(task: Task) -> list[tuple[str, str]]:
    paths = ((name, text) for name, text in task.env.items() if not _NO_FOLDER.fullmatch(text))
    return [(name, path) for name, path in paths if _DATA_VARIABLE.fullmatch(name)]


def _use_mount(pod: Pod, task: Task, name: str) -> None:
    """Replace the volume's path in the sandbox with a mount.

    An image need not start in the sandbox, and cannot enter it after it has dropped root.
    """
    path = pod.path_of(name) or f"/mnt/{name}"
    old = re.compile(rf'{_SANDBOX.pattern}("?)/{re.escape(name)}(?![\w.-])')
    if task.replace(old, lambda found: path + found[1]):
        pod.mount(name, path)
        why = "a server that drops root cannot enter the sandbox"
        task.source.note("", f"now uses {path} instead of $MESOS_SANDBOX/{name}, because {why}")
    for variable, folder in _data_variables(task):
        if is_within(normpath(folder), name):
            pod.mount(name, path)
            task.env[variable] = new = path + normpath(folder).removeprefix(name)
            task.source.note(
                "",
                f"{variable} is now {new}, which is on the volume. With the former path, the old"
                " app may have its data only in its container: copy the data BEFORE you stop it",
            )
    if pod.path_of(name) and name not in pod.named("volumes"):
        is_linked = "user" not in task.keys and task.run_first(link_in_sandbox(path, name))
        if not is_linked:
            why = f"the external volume is only at {path}, and no longer in the sandbox"
            task.source.note("", f"{why}; check that the server writes nothing to {name!r} there")


def _kept_paths(pod: Pod) -> list[str]:
    """Return the paths at which tasks see volumes."""
    others = (*pod.named("host-volumes").values(), *pod.named("external-volumes").values())
    kept = [*pod.named("volumes"), *(each["container-path"] for each in others)]
    kept += [path for path, source in pod.mounted.items() if source.partition("/")[0] in kept]
    if pod.image:
        kept = [join(SANDBOX_IN_CONTAINER, path) for path in kept]
    return kept


def _check_version(pod: Pod, task: Task) -> None:
    """Warn of a tag such as `latest`, which Docker may have pulled years ago."""
    image = parsed(pod.image)
    if not (pod.image and pod.has_data) or image.digest or re.search("[0-9]", image.tag):
        return
    why = "Holdfast pulls the newest image, which may not read the old data"
    pod.source.note("", f"{pod.image} names no version. {why}; name the version that runs now")
    if official_name(pod.image) == "postgres" and _PGDATA_BEFORE_18 in _kept_paths(pod):
        task.env.setdefault("PGDATA", _PGDATA_BEFORE_18)


def _check_folder(pod: Pod, task: Task, name: str, folder: str) -> None:
    """Check a variable or an option that names the folder of the data."""
    if _names_host_path(pod, name, folder):
        return
    kept = _kept_paths(pod)
    if not any(is_within(normpath(folder), path) for path in kept):
        remedy = f"Set it to a folder in {kept[-1]}" if pod.has_data else "Add a volume there"
        task.source.error(
            "",
            f"data would be lost, because {name} is {folder!r}, which is on no volume. {remedy}."
            f" If those files may be lost, remove {name}, and add it to svc.yml after the import",
        )
    unused = _REPLACED.get((official_name(pod.image), name), [])
    if unused and len(pod.tasks) == 1 and not any(is_within(folder, path) for path in unused):
        pod.keys["scratch"] = [path for path in unused if path not in kept]


def _names_host_path(pod: Pod, name: str, folder: str) -> bool:
    """Return whether a variable such as HOST_DATA_DIR tells where a volume is on the agent."""
    on_agent = any(is_within(normpath(folder), path) for path in pod.host_data)
    return on_agent and "HOST" in name.upper().split("_")


def _check_use(pod: Pod, name: str) -> None:
    """Check a volume that is only in the sandbox."""
    texts = (text for task in pod.tasks.values() for text in task.texts() if name in text)
    word = re.compile(rf"""(?:^|[\s=:,'"<>]|(?:\.|PWD\}}?|\)|`|")/){re.escape(name)}(?![\w.-])""")
    uses = [text for text in texts if word.search(_SANDBOX.sub(".", text))]
    if uses and not pod.image:
        return
    # A `cmd` starts in the sandbox, as it did under Mesos, unless the image has a WORKDIR.
    starts_there = not pod.under_docker and all("cmd" in task.keys for task in pod.tasks.values())
    goes_there = any(re.search(f'cd +"?{_SANDBOX.pattern}', text) for text in uses)
    if (uses and starts_there) or goes_there or (pod.files and not pod.image):
        pod.source.note("", f"check that the server keeps its data in $MESOS_SANDBOX/{name}")
        return
    if pod.host_data and 0 < pod.in_sandbox[name].get("size", 0) <= _TOO_SMALL_FOR_DATA_MB:
        why = f"the small volume {name!r} seems only to keep the app on its agent"
        pod.source.note("", f"{why}; check that all data is in {', '.join(pod.host_data)}")
        return
    entry = f'{{"hostPath": "{name}", "containerPath": "/FOLDER/OF/THE/DATA", "mode": "RW"}}'
    is_pod = pod.source.has("containers")
    mount = ", or give it an absolute `mountPath`" if is_pod else f", or add the volume {entry}"
    pod.source.error(
        "",
        f"nothing uses the volume {name!r}, so data would be lost at each restart. Name"
        f" $MESOS_SANDBOX/{name} in the command{mount if pod.image else ''}. If the volume"
        " only keeps the app on its agent, remove the volume",
    )
