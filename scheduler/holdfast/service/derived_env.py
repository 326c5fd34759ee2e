"""Checks `derived-env`: variables of a task that are made of its other variables at each launch."""

from collections.abc import Iterator
from dataclasses import replace
from string import Template

from holdfast.service.model import ServiceSpec
from holdfast.service.name_limits import LONGEST_TEXT
from holdfast.service.places import Path
from holdfast.service.template_variables import sample_environment


def derived_env_faults(service: ServiceSpec) -> Iterator[tuple[Path, str]]:
    """Yield the place of each fault, and how to fix it."""
    for pod, task in ((p, t) for p in service.pods for t in p.tasks if t.derived_env):
        at = ("pods", pod.type, "tasks", task.name, "derived-env")
        known = sample_environment(service, pod, replace(task, derived_env={}))
        size = 0
        for name, text in task.derived_env.items():
            used = [each["named"] or each["braced"] for each in Template.pattern.finditer(text)]
            size += len(text) + sum(len(known.get(each, "")) for each in used)
            if not Template(text).is_valid():
                yield (*at, name), "has a $ without a name; write $NAME, ${NAME}, or $$ for a $"
            elif unknown := [each for each in used if each and each not in known]:
                usable = "use variables of `env`, of ports, and of the scheduler"
                yield (*at, name), f"{unknown[0]} is not known before the launch; {usable}"
        if size > LONGEST_TEXT:
            yield at, f"makes more than {LONGEST_TEXT} characters; move long texts to `configs`"
