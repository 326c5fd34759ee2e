"""Names of services and of pod instances, such as `hello-0`, and the ids of their tasks and
executors in Mesos.
"""

from functools import lru_cache


@lru_cache(maxsize=32)
def names_of(pod_type: str, count: int) -> tuple[str, ...]:
    """Return the names of so many instances of a type."""
    return tuple(f"{pod_type}-{index}" for index in range(count))


def type_of(name: str) -> str:
    """Return the pod type of an instance."""
    return name.rpartition("-")[0]


def type_and_index(name: str) -> tuple[str, int]:
    """Return the pod type and the index of an instance."""
    type_, _, index = name.rpartition("-")
    return type_, int(index)


def service_key(name: str) -> str:
    """Return the service's name for use in paths, with `__` for each slash. Names never contain
    `__`.
    """
    return name.strip("/").replace("/", "__")


def task_prefix(service: str) -> str:
    """Return the prefix of all task ids of the service."""
    return service.strip("/").replace("/", ".") + "__"


def task_id(service: str, instance: str, task: str, unique: str) -> str:
    """Return the id for one launch of a task."""
    return f"{task_prefix(service)}{instance}-{task}__{unique}"


def executor_id(service: str, instance: str, unique: str) -> str:
    """Return the id for one executor of an instance."""
    return f"{task_prefix(service)}{instance}__{unique}"
