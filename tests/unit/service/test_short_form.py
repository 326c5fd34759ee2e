"""The defaults of keys that a short svc.yml leaves out."""

import pytest

from holdfast.core.framework.config import Framework
from holdfast.service.hosted import Hosted
from holdfast.service.problems import ServiceError


def hosted(*lines, top=""):
    text = "name: db\npods:\n  db:\n" + "".join(f"    {line}\n" for line in lines)
    return Hosted("db", text + top, {}, {})


def test_an_image_and_a_volume_are_enough():
    short = hosted("image: postgres:18", "volume: {path: /var/lib/postgresql, size: 10GB}")
    long = hosted(
        "image: postgres:18",
        "count: 1",
        "volume: {path: /var/lib/postgresql, type: ROOT, size: 10240}",
        "tasks: {server: {goal: RUNNING, cpus: 0.5, memory: 512, kill-grace-period: 30}}",
    )
    assert short.read() == long.read()


def test_the_keys_of_the_only_task_stand_in_the_pod():
    keys = "env: {A: b}", "memory: 1GB", "args: [-v]", "user: app", "ports: {sql: {port: 5432}}"
    warnings = []
    short = hosted("image: db", *keys).read(warnings.append)
    assert short == hosted("image: db", f"tasks: {{server: {{{', '.join(keys)}}}}}").read()
    assert (short.pods[0].tasks[0].memory_mb, warnings) == (1024, [])


def test_a_task_with_a_command_gets_no_new_resources():
    (pod,) = hosted("image: db", "tasks: {a: {cmd: run, cpus: 1}}").read().pods
    assert (pod.tasks[0].memory_mb, pod.tasks[0].kill_grace_period) == (0, 0)


@pytest.mark.parametrize(
    ("line", "key", "message"),
    [
        *(
            (key + ": {{UNSET}}", key, "has no value")
            for key in ("count", "goal", "tasks", "cpus", "memory", "kill-grace-period")
        ),
        ("volume: {path: data, size: 1, type: {{UNSET}} }", "type", "has no value"),
        ("environment: {A: b}", "environment", "did you mean 'env'"),
        ("storage: {path: /data, size: 1}", "storage", "did you mean 'volume'"),
    ],
)
def test_an_empty_or_unknown_key_does_not_become_the_default(line, key, message):
    with pytest.raises(ServiceError) as raised:
        hosted("image: db", line).read()
    (error,) = (each for each in raised.value.errors if each.path.endswith(key))
    assert error.line == 5
    assert message in error.message


def test_an_ignored_number_of_replicas_does_not_become_one_instance():
    with pytest.raises(ServiceError, match="count: is required"):
        hosted("replicas: 3", "tasks: {a: {cmd: run, cpus: 1}}").read()


@pytest.mark.parametrize(
    ("allowed", "top", "user"),
    [
        ((), "", "root"),
        (("app", "root"), "", "root"),
        (("app",), "", "app"),
        (("app",), "scheduler: {user: root}", "root"),
    ],
)
def test_one_of_many_services_gets_the_frameworks_user_if_root_is_forbidden(allowed, top, user):
    framework = Framework("many", "app", "principal", "zk:2181", task_users=allowed)
    service = hosted("tasks: {a: {cmd: run, cpus: 1}}", top=top)
    assert framework.parse_hosted_service(service).user == user
