"""Decides how a task is started inside its Docker image.

Mesos can run a plain shell command in an image. For more, Holdfast's executor starts the task
itself: to run the image's own entrypoint, to change the user, to mount volumes at absolute paths,
or to set the host name. The launch then has an `Entry` with the facts that the executor needs.
"""

from holdfast.core.launch.paused import SLEEP
from holdfast.mesos.messages import AgentFeatures
from holdfast.service.model import Goal, PodSpec, TaskSpec
from holdfast_executor.contract.entry import ENV_OWNER, Entry


def entry_of(pod: PodSpec, task: TaskSpec, agent: AgentFeatures | None = None) -> Entry | None:
    """Return the task's `Entry`, or None if Mesos can start the task by itself.

    `agent` says where the agent keeps its images, if that is known.

    An `Entry` with `config={}` makes the executor ignore the image's config. Without a `config`,
    the executor reads that config on the agent.
    """
    if task.backup is not None:
        # A backup task stays root and ignores the image's config. It needs an `Entry` only if the
        # pod sets host names, or if a task has no `cmd`, because the image may then lack a shell.
        is_needed = pod.hostnames or any(other.runs_image for other in pod.tasks)
        return Entry(config={}) if is_needed else None
    # A task `runs_image` if it has no `cmd`, and so runs the image's entrypoint.
    if not (task.runs_image or task.user or pod.mounts_into_image or pod.hostnames):
        return None

    # Without a `user` in the task, an image's entrypoint runs as the image's own user, which ""
    # selects. For a `cmd`, "root" means that the executor does not switch the user.
    user = task.user or ("" if task.runs_image else "root")
    stop_signal = str(task.kill_signal or "")
    entry = Entry(task.entrypoint, task.args, user, stop_signal, paused=task.cmd == SLEEP)
    if agent is not None:
        entry = entry._replace(store=agent.image_store, archives=agent.registry)

    # The *pin* is what the scheduler has read of the image in its registry, with its config.
    if pod.pin is None or pod.pin.config is None:
        return entry
    image = pod.pin.config
    config = {
        "Entrypoint": image.entrypoint,
        "Cmd": image.cmd,
        "User": image.user,
        "WorkingDir": image.workdir,
        "StopSignal": image.stop_signal,
        "Env": [f"LD_PRELOAD={image.preload}"],
    }
    return entry._replace(config=config)


def owner_variables(pod: PodSpec) -> dict[str, str]:
    """Return the variable that names the user of the pod's servers, for its backup tasks.

    The result is empty unless all long-running tasks have the same, known user.
    """
    image_user = pod.pin.config.user if pod.pin and pod.pin.config else ""
    servers = (task for task in pod.tasks if task.goal is Goal.RUNNING)
    users = {task.user or (image_user if task.runs_image else "") for task in servers}
    if len(users) != 1 or "" in users:
        return {}
    return {ENV_OWNER: users.pop()}
