"""Translates one app, or one pod, of Marathon."""

from holdfast.inputs.limits import DEFINITION
from holdfast.inputs.problems import Stopped
from holdfast.service.short_form import ONLY_TASK
from holdfast.service.size import MOST_TASKS
from holdfast_cli.start.marathon import ports, process, scheduling, variables, volumes
from holdfast_cli.start.marathon.checks import read_app_checks, read_container_checks
from holdfast_cli.start.marathon.draft import Pod, Task
from holdfast_cli.start.marathon.external import read_dvdi_variables
from holdfast_cli.start.marathon.fields import Fields
from holdfast_cli.start.marathon.images import parsed
from holdfast_cli.start.marathon.parameters import read_parameters


def read_app(app: Fields, id_: str) -> Pod:
    container = app.child("container")
    docker = container.child("docker")
    if container.has("appc"):
        container.error("appc", "only Docker images are supported; convert the image")
    image = docker.required("image") if container.has("docker") else ""
    under_docker = container.choice("type", "DOCKER", "MESOS") == "DOCKER" and bool(image)
    pod = Pod(app, id_, app.whole("instances", 1), image, under_docker)
    task = pod.tasks[ONLY_TASK] = Task(app)
    process.set_command(pod, task, app.text("cmd"), app.texts("args"), app.text("user"))
    process.read_resources(task, app)
    process.read_grace_period(task, app, "taskKillGracePeriodSeconds")
    process.read_pull_secret(pod, docker)
    process.read_linux(pod, container)
    uris = app.limited("uris")
    for number in uris.values:
        pod.fetch((uris, number), uris.text(number))
    process.read_artifacts(pod, task, "fetch")
    variables.read_variables(pod, task, app.child("env"))
    variables.read_labels(task, app)
    volumes.read_app_volumes(pod, task, container)
    read_parameters(pod, task, docker)
    read_dvdi_variables(pod, task)
    ports.read_networks(pod)
    ports.read_old_network(pod, docker)
    ports.read_app_ports(pod, task)
    read_app_checks(task)
    constraints = app.items("constraints")
    for number in constraints.values:
        scheduling.add_constraint(pod, app, constraints.texts(number))
    scheduling.read_upgrade(pod, app.child("upgradeStrategy"))
    scheduling.read_unreachable(pod, app)
    if under_docker and "cmd" in task.keys and "user" not in task.keys:
        # Docker ran the command as the image's USER, which `cmd` would ignore.
        command = task.keys.pop("cmd")
        task.keys = {"entrypoint": ["/bin/sh", "-c"], "args": [command], **task.keys}
    return pod


def read_pod(source: Fields, id_: str) -> Pod:
    containers, scaling = source.children("containers", MOST_TASKS), source.child("scaling")
    shared = sum(len(source.child(key).values) for key in ("environment", "labels"))
    if shared * len(containers) > DEFINITION.values:
        why = f"each container gets all variables and labels, and a service has {DEFINITION.values}"
        source.error("containers", f"{why} values at most; remove some of them")
        raise Stopped
    images = [each.child("image").text("id") for each in containers]
    if len(set(map(parsed, images))) != 1:
        why = "all tasks of a pod have one image; use an image with all programs, or split the pod"
        source.error("containers", why)
    scaling.choice("kind", "fixed")
    pod = Pod(source, id_, scaling.whole("instances", 1), next(iter(images), ""))
    pod.tasks = {each.required("name"): Task(each) for each in containers}
    if len(pod.tasks) < len(containers):
        source.error("containers", "two containers have the same name; rename one of them")
    ports.read_networks(pod)
    process.read_linux(pod, source)
    for task in pod.tasks.values():
        _read_container(pod, task)
    volumes.read_pod_volumes(pod)
    if len(pod.tasks) > 1 and (pod.named("secrets") or source.children("volumes")):
        why = "each task gets all secrets and volumes of the pod; to prevent that, split the pod"
        source.note("containers", why)
    policy = source.child("scheduling")
    for rule in policy.child("placement").children("constraints"):
        row = [rule.required("fieldName"), rule.required("operator"), rule.text("value")]
        scheduling.add_constraint(pod, policy.child("placement"), row)
    scheduling.read_upgrade(pod, policy.child("upgrade"))
    scheduling.read_unreachable(pod, policy)
    return pod


def _read_container(pod: Pod, task: Task) -> None:
    container = task.source
    container.child("image").choice("kind", "DOCKER")
    command = container.child("exec").child("command")
    args, user = command.texts("argv"), container.text("user", pod.source.text("user"))
    if container.child("exec").flag("overrideEntrypoint") and args and pod.image:
        task.keys["entrypoint"] = [args.pop(0)]
    process.set_command(pod, task, command.text("shell"), args, user)
    process.read_resources(task, container.child("resources"))
    process.read_grace_period(task, container.child("lifecycle"), "killGracePeriodSeconds")
    process.read_pull_secret(pod, container.child("image"))
    process.read_linux(pod, container)
    process.read_artifacts(pod, task, "artifacts")
    for owner in (pod.source, container):
        variables.read_variables(pod, task, owner.child("environment"))
        variables.read_labels(task, owner)
    read_dvdi_variables(pod, task)
    ports.read_endpoints(pod, task)
    read_container_checks(task)
