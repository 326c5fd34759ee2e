"""Translates variables, secrets and labels, and adds the variables that Marathon would set."""

import re

from holdfast_cli.start.marathon.draft import Pod, Task
from holdfast_cli.start.marathon.fields import Fields
from holdfast_cli.start.marathon.left_out import SERVICE_PORT

_FOR_MARATHON = {
    "HAPROXY": SERVICE_PORT,
    "DCOS": "DC/OS reads these labels only from Marathon; give clients `holdfast endpoints`",
    "MARATHON": "only Marathon reads this label; nothing to do",
}
_OLD_NAME = re.compile(r"\.marathon\.(mesos|l4lb|autoip|containerip|agentip|slave)\b")
_OF_HOLDFAST = ("REGION", "ZONE", "TASK_NAME", "FRAMEWORK_NAME", "FRAMEWORK_HOST", "POD_INSTANCE")
_ALWAYS = re.compile(r"MARATHON_(APP|CONTAINER)_(ID|RESOURCE_CPUS|RESOURCE_MEM)")


def secret_path(pod: Pod, user: Fields) -> str:
    """Return the source of the secret that the object refers to."""
    return pod.source.child("secrets").child(user.required("secret")).required("source")


def read_variables(pod: Pod, task: Task, variables: Fields) -> None:
    for name, value in variables.values.items():
        if isinstance(value, dict):
            task.env.pop(name, None)
            path = secret_path(pod, variables.child(name))
            pod.add((variables, name), "secrets", name.lower(), {"secret": path, "env-key": name})
        else:
            task.env[name] = variables.text(name)
            task.origins[f"env.{name}"] = (variables, name)


def read_labels(task: Task, owner: Fields) -> None:
    for name, value in owner.pairs("labels").items():
        if advice := _FOR_MARATHON.get(name.partition("_")[0]):
            owner.child("labels").note(name, f"left out: {advice}")
        else:
            task.keys.setdefault("labels", {})[name] = value


def add_marathons_variables(pod: Pod, task: Task) -> None:
    """Add those that images commonly read, and the others if the task names them."""
    text = "\n".join((*task.texts(), *(check.get("cmd", "") for check in task.checks())))
    if _OLD_NAME.search(text):
        task.source.note("", "uses DNS names of Marathon; change those of apps that you move")
    words = set(re.findall(r"\w+", text))
    secret = {each.get("env-key") for each in pod.named("secrets").values()}
    for name in task.env.keys() & {*secret, *_OF_HOLDFAST}:
        setter = "a secret of the pod" if name in secret else "Holdfast"
        task.source.note("", f"{setter} also sets {name}; to keep its value, export it in `cmd`")
    own = {*task.env, *secret}
    for name, value in _context(pod, task).items():
        if name not in own and (name in words or _ALWAYS.fullmatch(name)):
            task.env[name] = value
    task.offered = {"HOST": "$POD_HOSTNAME", **task.offered}
    if "MESOS_TASK_ID" in words:
        task.offered["MESOS_TASK_ID"] = "$TASK_NAME"
    for port in (each for each in task.ports.values() if each["env-key"] in own):
        old = port["env-key"]  # in Marathon the app's own variable wins
        port["env-key"] = new = f"ASSIGNED_{old}"
        task.rename_variable(old, new)
    task.offered = {name: value for name, value in task.offered.items() if name not in own}


def _context(pod: Pod, task: Task) -> dict[str, str]:
    is_app = task.source is pod.source
    prefix = "MARATHON_APP" if is_app else "MARATHON_CONTAINER"
    resources = task.source if is_app else task.source.child("resources")
    given = pod.source.pairs("labels") | task.source.pairs("labels")
    labels = {re.sub("[^a-zA-Z0-9_]+", "_", name).upper(): value for name, value in given.items()}
    return {
        "MARATHON_APP_ID": pod.id,
        f"{prefix}_ID": pod.id if is_app else task.source.text("name"),
        f"{prefix}_RESOURCE_CPUS": str(resources.number("cpus", 1)),
        f"{prefix}_RESOURCE_MEM": str(resources.number("mem", 128)),
        f"{prefix}_RESOURCE_DISK": str(resources.values.get("disk") or 0.0),
        f"{prefix}_RESOURCE_GPUS": str(resources.whole("gpus")),
        "MARATHON_APP_VERSION": str(pod.source.values.get("version") or ""),
        "MARATHON_APP_DOCKER_IMAGE": pod.image,
        "MARATHON_APP_LABELS": " ".join(labels),
        **{f"MARATHON_APP_LABEL_{name}": value for name, value in labels.items()},
    }
