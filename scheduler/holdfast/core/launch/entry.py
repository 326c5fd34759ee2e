"""Tells the executor how a task enters its image."""

from holdfast.core.launch.paused import SLEEP
from holdfast.mesos.messages import AgentFeatures
from holdfast.service.model import Goal, PodSpec, TaskSpec
from holdfast_executor.contract.entry import ENV_OWNER, Entry


def entry_of(pod: PodSpec, task: TaskSpec, agent: AgentFeatures | None = None) -> Entry | None:
    """Return None for a `cmd` without `user`, mounts and `hostname`. Mesos starts it by itself."""
    if task.backup is not None:  # it stays root, but the image may have no shell
        is_needed = pod.hostnames or any(each.runs_image for each in pod.tasks)
        return Entry(config={}) if is_needed else None
    if not (task.runs_image or task.user or pod.mounts_into_image or pod.hostnames):
        return None
    signal = str(task.kill_signal or "")
    user = task.user or ("" if task.runs_image else "root")  # any other `scheduler.user` stays
    entry = Entry(task.entrypoint, task.args, user, signal, paused=task.cmd == SLEEP)
    if agent is not None:
        entry = entry._replace(store=agent.image_store, archives=agent.registry)
    if pod.pin is None or (known := pod.pin.config) is None:
        return entry
    config = {
        "Entrypoint": known.entrypoint,
        "Cmd": known.cmd,
        "User": known.user,
        "WorkingDir": known.workdir,
        "StopSignal": known.stop_signal,
        "Env": [f"LD_PRELOAD={known.preload}"],
    }
    return entry._replace(config=config)


def owner_variables(pod: PodSpec) -> dict[str, str]:
    """Return the variable that names the user of the pod's servers, if they all have the same."""
    of_image = pod.pin.config.user if pod.pin and pod.pin.config else ""
    servers = (task for task in pod.tasks if task.goal is Goal.RUNNING)
    users = {task.user or (of_image if task.runs_image else "") for task in servers}
    return {ENV_OWNER: users.pop()} if len(users) == 1 and all(users) else {}
