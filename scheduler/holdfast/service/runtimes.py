"""Reads the `runtimes` of a pod, and tells which of them a scheduler lacks."""

import re
from collections.abc import Collection

from holdfast.inputs.problems import Problem
from holdfast.inputs.section import Section
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.problems import ServiceError

RUNTIME = re.compile(r"[a-z][a-z0-9_]{0,39}-[0-9][A-Za-z0-9._+-]{0,59}")
"""NAME-VERSION."""
OF_THE_AGENT = "agent"
"""In place of a version, this means the program that is installed on the agent."""
HAS_RUNTIMES = "HOLDFAST_RUNTIMES"
"""The variable that tells a definition that its scheduler has runtimes."""
MOST = 20


def read_pod_runtimes(section: Section) -> tuple[str, ...]:
    """Return the runtimes of the pod, in the order that they have in PATH."""
    found: dict[str, None] = {}
    for line, path, text in section.texts("runtimes"):
        if RUNTIME.fullmatch(text):
            found[text] = None
        elif text.partition("-")[2] != OF_THE_AGENT:
            why = f"expected NAME-VERSION such as valkey-9.1.0, or NAME-agent; found {text[:100]!r}"
            section.report.error(line, path, why)
    if len(found) > MOST:
        section.error("runtimes", f"has {len(found)} items; at most {MOST} are allowed")
    elif found and section.has("image"):
        section.error("runtimes", "cannot be used with `image`: put the programs into the image")
    return tuple(found)


def runtime_variables(served: Collection[str]) -> dict[str, str]:
    """Return the variables that a scheduler with those runtimes adds for each definition."""
    return {HAS_RUNTIMES: "true"} if served else {}


def missing_runtime(pod: PodSpec, served: Collection[str]) -> str:
    """Return the first runtime of the pod that the scheduler lacks, with the remedy; else ""."""
    missing = next((runtime for runtime in pod.runtimes if runtime not in served), None)
    if missing is None:
        return ""
    if not served:
        return f"the runtime {missing}, but the scheduler has none. Start it with --runtimes"
    versions = [each for each in served if each.partition("-")[0] == missing.partition("-")[0]]
    return (
        f"the runtime {missing}, but the scheduler has only {', '.join(sorted(versions or served))}"
        ". Choose one of these, or add the archive to --runtimes and restart the scheduler"
    )


def require_runtimes(service: ServiceSpec, served: Collection[str]) -> None:
    """Raise ServiceError if the scheduler lacks a runtime of the service."""
    problems = [
        Problem(0, f"pods.{pod.type}.runtimes", f"needs {missing}", "svc.yml")
        for pod in service.pods
        if (missing := missing_runtime(pod, served))
    ]
    if problems:
        raise ServiceError("svc.yml", problems)
