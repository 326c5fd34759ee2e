"""Limits the size of a service, so that handling it takes bounded time and memory.

A short text can ask for a lot: `count: 3000000`, or one large template in a hundred tasks.
"""

import json
from collections.abc import Iterator, Sequence

from holdfast.service.encode import with_all_keys
from holdfast.service.model import PhaseSpec, PodSpec, ServiceSpec
from holdfast.service.places import Path

MOST_INSTANCES = 10_000
MOST_TASKS = 200
MOST_SETTINGS = 1000
MOST_LAUNCHES = 200_000
MOST_STORED = 850_000
"""Bytes. ZooKeeper accepts 1 MB for a record, and a service with its templates is one record."""


def launches_in(phase: PhaseSpec, pod: PodSpec) -> int:
    """Return how many tasks the steps of the phase launch, without building the steps."""
    if not phase.steps:
        return pod.count * len(pod.tasks)
    listed = {entry.instance: sum(map(len, entry.steps)) for entry in phase.steps}
    default = listed.pop(None, 0)
    own = [
        launches for index, launches in listed.items() if index is not None and index < pod.count
    ]
    return sum(own) + default * (pod.count - len(own))


def too_large(spec: ServiceSpec) -> tuple[Path, str] | None:
    """Return where the service becomes too large to store, and why; None if it is not."""
    size = 0
    for path, texts in _texts(spec):
        size += sum(map(len, texts))
        if size > MOST_STORED:
            return path, _said(size)
    text = json.dumps(with_all_keys(spec), ensure_ascii=False, separators=(",", ":"))
    size = len(text.encode(errors="surrogatepass"))  # shell variables can be invalid UTF-8
    return (("pods",), _said(size)) if size > MOST_STORED else None


def _texts(spec: ServiceSpec) -> Iterator[tuple[Path, Sequence[str]]]:
    """Yield the texts of a service; the same text can appear many times."""
    for pod in spec.pods:
        for task in pod.tasks:
            at = ("pods", pod.type, "tasks", task.name)
            yield (*at, "env"), (*task.env.values(), *task.derived_env.values())
            for config in task.configs:
                yield (*at, "configs", config.name, "template"), (config.content,)
    for endpoint in spec.endpoints:
        yield ("endpoints", endpoint.name, "template"), (endpoint.content or "",)
        if endpoint.switchover is not None:
            yield ("endpoints", endpoint.name, "switchover", "input"), (endpoint.switchover.input,)


def _said(size: int) -> str:
    return (
        f"the service is too large to store: {size} bytes or more with templates and variables; "
        f"at most {MOST_STORED} are allowed. Let tasks fetch large files with `uris`"
    )
