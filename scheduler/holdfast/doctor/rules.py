"""Judges what was found out about the master and the agents. Pure functions."""

from collections.abc import Iterator, Sequence

from holdfast.core.events import AgentInspected
from holdfast.core.offers.agent_features import REPLICATED_VOLUMES_NEED, isolators_of
from holdfast.core.tasks.missing_programs import describe_executor_exit, with_remedy
from holdfast.doctor.probe import Facts
from holdfast.doctor.report import ABILITIES, Finding, Result
from holdfast.doctor.task import CPUS, MEMORY_MB
from holdfast.engine.fetch_errors import fetch_error, start_error
from holdfast.mesos.machines import AgentState, Machine
from holdfast.mesos.messages import MasterInfo, TaskState, TaskStatus
from holdfast.mesos.parse import parse_version
from holdfast.mesos.status_signs import Sign
from holdfast.mesos.versions import FEATURES, Component, Version, version_text, why_unsupported

YES = Finding(Result.YES)
IMAGES = "images"
NO_THREADS = (
    "tasks cannot start threads, so most servers fail. Usually the agent's seccomp profile refuses"
    " clone3, which glibc 2.34 and later use. Start the agent without --seccomp_profile_name"
)
TAR_OPTIONS = "--numeric-owner --xattrs --xattrs-include=security.capability"
"""Mesos unpacks layers with a plain `tar -x`, which maps owners by name and drops capabilities."""
ENFORCE_LIMITS = "Start the agent as root with --isolation=cgroups/cpu,cgroups/mem,..."
ENFORCE_LIMITS_WITH_V2 = (
    "The host has only cgroups v2. If the agent is clusterd, start it as root with"
    " --isolation=cgroups/cpu,cgroups/mem,..., which needs the controllers cpu and memory in"
    " /sys/fs/cgroup. Apache Mesos needs cgroups v1: with systemd 255 or older, boot the host with"
    " systemd.unified_cgroup_hierarchy=0. The support matrix has the other flags"
)
"""Both report the version 1.11.0, so the doctor cannot tell clusterd from Apache Mesos."""


def of_master(master: MasterInfo) -> Finding:
    text = f"Mesos {master.version or 'of an unknown version'} leads at {master.url}"
    if why := why_unsupported(parse_version(master.version)):
        return Finding(Result.NO, f"{text}, but {why}")
    return Finding(Result.YES, text)


def of_version(version: Version, component: Component) -> dict[str, Finding]:
    """Return the keys and commands that Holdfast refuses with this version, if there are any.

    The master's version counts for all of them, because admission judges a definition by it.
    """
    lacking = [
        f"{feature.used_by} ({version_text(feature.since)})"
        for feature in FEATURES
        if feature.is_newer_than(version)
        and not feature.fallback
        and (component is Component.MASTER or component in feature.needed_by)
    ]
    text = f"Mesos {version_text(version)} is too old for: {'; '.join(lacking)}"
    return {"features": Finding(Result.NO, text, is_optional=True)} if lacking else {}


def of_zones(machines: Sequence[Machine]) -> Finding:
    without = sum(each.free.zone is None for each in machines)
    zones = sorted({each.free.zone for each in machines if each.free.zone})
    if without:
        text = (
            f"{without} of {len(machines)} agents have no zone, so no placement rule with @zone"
            " fits them. To get zones, start masters and agents with --domain"
        )
        return Finding(Result.WARNING, text)
    if len(zones) < 3:
        text = f"only {', '.join(zones)}. A quorum needs three zones to survive the loss of one"
        return Finding(Result.WARNING, text)
    return Finding(Result.YES, ", ".join(zones))


def not_offered(state: AgentState) -> Finding:
    """Return why no task was launched on an agent."""
    if state is not AgentState.ACTIVE:
        return Finding(Result.UNKNOWN, f"the agent is {state}. Repeat this when it is active")
    text = (
        f"the agent did not offer {CPUS} CPUs and {MEMORY_MB} MB of memory in time. Check its free"
        " resources, its reservations and the quota of the role, or raise --timeout"
    )
    return Finding(Result.UNKNOWN, text)


def of_failure(status: TaskStatus | None, stderr: str, unread: str = "") -> Finding:
    """Return why a task has sent no facts. `unread` says why its `stderr` is unknown.

    The text names no agent, so that the report lists those with one cause together.
    """
    if status is None:
        text = "the task did not end in time. Check that the agent reaches --host and --port"
        return Finding(Result.UNKNOWN, f"{text}, or raise --timeout")
    if status.state not in (TaskState.FAILED, TaskState.ERROR) and (
        Sign.UNKNOWN_USER not in status.signs
    ):
        return Finding(Result.UNKNOWN, f"the task is {status.state}: {status.message}. Try again")
    if status.reason == "REASON_TASK_UNAUTHORIZED":
        text = f"{status.message}. Allow run_tasks for that user in the ACLs, or set --user"
    elif Sign.FETCH_FAILED in status.signs:
        text = (
            f"{fetch_error(stderr) or 'cannot fetch the executor'}. The agent must reach --host"
            " and --port, and with TLS trust the certificate"
        )
    elif Sign.EXECUTOR_TERMINATED in status.signs:
        usual = f"often it lacks Python 3.8 or later. The cause is unknown: {unread or 'no output'}"
        text = describe_executor_exit("", start_error(stderr) or usual)
    else:
        text = with_remedy(status.message.partition(" (/")[0], "")  # without the sandbox's path
    return Finding(Result.NO, text)


def without_facts(run: Finding) -> dict[str, Finding]:
    return dict.fromkeys(ABILITIES, Finding(Result.UNKNOWN)) | {"run": run}


def of_agent(facts: Facts, agent: AgentInspected) -> dict[str, Finding]:
    """Return the abilities and the warnings of an agent whose task has run."""
    replicate = _unless(*_against_replicas(facts, agent))
    return {
        "run": YES,
        "move": _unless(*_against_moves(facts)),
        "encrypt": _unless(facts.encryption_problem),
        "replicate": replicate if agent.features or replicate != YES else Finding(Result.UNKNOWN),
        **{name: Finding(Result.WARNING, text) for name, text in _warnings(facts, agent)},
        **_of_images(facts, agent),
        **_of_commands_in_images(facts, agent),
        **of_version(agent.features.version if agent.features else (), Component.AGENT),
    }


def _of_commands_in_images(facts: Facts, agent: AgentInspected) -> dict[str, Finding]:
    """Return a warning for the flags with which clusterd cannot start a debug container.

    It is optional, because a build in which this is fixed reports the same version.
    """
    if agent.features is None or "docker" not in agent.features.image_providers:
        return {}
    limits_memory = isolators_of(agent.features.isolation) & {"cgroups/mem", "cgroups/all"}
    if not (facts.has_only_cgroups_v2 and limits_memory):
        return {}
    text = (
        "with cgroups v2 and the isolator cgroups/mem, clusterd 0.9.0 cannot run command checks and"
        " `holdfast exec` in images. See clusterd in the support matrix"
    )
    return {"exec": Finding(Result.WARNING, text, is_optional=True)}


def _of_images(facts: Facts, agent: AgentInspected) -> dict[str, Finding]:
    """Return whether an agent that runs images keeps the owners and capabilities of their files."""
    if agent.features is None or "docker" not in agent.features.image_providers:
        return {}
    setting = f"TAR_OPTIONS='{TAR_OPTIONS}'"
    if facts.tar_options is None:
        text = (
            f"the task cannot see whether the agent's environment has {setting}, which keeps the"
            " owners and capabilities of files in images. Check that, or repeat with --user root"
        )
        return {IMAGES: Finding(Result.UNKNOWN, text, is_optional=True)}
    if set(TAR_OPTIONS.split()) <= set(facts.tar_options.split()):
        return {IMAGES: YES}
    text = (
        "files in images lose their capabilities, and can get other owners, so some servers do not"
        f" start. Put {setting} into the environment of the agent's process, and restart the agent."
        " Layers that it has already stay as they are"
    )
    return {IMAGES: Finding(Result.WARNING, text)}


def _unless(*problems: str) -> Finding:
    return Finding(Result.NO, ". Also, ".join(problems)) if any(problems) else YES


def _against_moves(facts: Facts) -> Iterator[str]:
    if not facts.rsync:
        yield "rsync is missing. Install it, or serve it with the scheduler's --runtimes"
    elif parse_version(facts.rsync) < (3, 1, 2):
        yield f"rsync {facts.rsync} is too old. Install 3.1.2 or later"
    if not facts.has_tls_1_3:
        yield "its Python has no TLS 1.3. Install a Python with OpenSSL 1.1.1 or later"
    if not facts.has_threads:
        yield "a move needs threads. See the warning about them"


def _against_replicas(facts: Facts, agent: AgentInspected) -> Iterator[str]:
    if agent.features and not REPLICATED_VOLUMES_NEED.is_met_by(agent.features):
        yield f"the agent lacks an isolator: {REPLICATED_VOLUMES_NEED.advice}"
    if not facts.has_ceph:
        yield "/usr/bin/python3 with Ceph's modules is missing. Install the package ceph-common"
    if not facts.has_driver:
        yield "Holdfast's driver dvdcli was not found. Type `holdfast storage install` on the agent"


def _warnings(facts: Facts, agent: AgentInspected) -> Iterator[tuple[str, str]]:
    if agent.features is None:
        yield "isolators", f"pods that need certain isolators will wait, because {agent.reason}"
    isolators = isolators_of(agent.features.isolation) if agent.features else frozenset()
    is_limited = facts.memory_limit is not None and facts.memory_limit <= MEMORY_MB << 20
    if not (is_limited or isolators & {"cgroups/mem", "cgroups/all"}):
        remedy = ENFORCE_LIMITS_WITH_V2 if facts.has_only_cgroups_v2 else ENFORCE_LIMITS
        yield "memory", f"`memory` is not enforced, so one task can take all of it. {remedy}"
    if not facts.has_threads:
        yield "threads", NO_THREADS
    if not facts.has_tls_1_3:
        yield "python", "its Python has no TLS 1.3, so no instance can move to or from this agent"
    if facts.cache_problem:
        text = f"{facts.cache} {facts.cache_problem}, so each launch unpacks its runtimes"
        yield "cache", f"{text}. Set HOLDFAST_FETCH_CACHE_DIR for the agent's executors"
    if facts.stamp_problem:
        text = (
            f"the disk of the work_dir takes no extended attribute ({facts.stamp_problem}), so"
            " volumes get no stamps, and a swapped or older directory is not noticed. Use ext4, XFS"
            " or btrfs"
        )
        yield "stamps", text
    if not facts.trusts_scheduler:
        text = "executors do not trust the API's certificate, so `holdfast exec` fails"
        yield "certificate", f"{text}. Add its authority to the machine's list"
