"""Builds the commands and environments of masters and agents, and the programs that agents run."""

import json
import os
import shlex
import sys
from pathlib import Path
from typing import Final

from holdfast_playground import access, cgroups, hostnames, programs, storage
from holdfast_playground.addresses import AGENT_PORT, MASTER_PORT, REGISTRY_PORT
from holdfast_playground.builds import supports_cgroups_v2
from holdfast_playground.certificates import authority, pair
from holdfast_playground.dcos import flags
from holdfast_playground.launchers import LINUX_ISOLATION, POSIX_ISOLATION, possible_isolators
from holdfast_playground.layout import Layout, agent_name
from holdfast_playground.mesos_process import REMOTE
from holdfast_playground.programs import Programs
from holdfast_playground.spec import ClusterSpec
from holdfast_playground.state import ClusterState

PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# With these, the layers of images keep the owners and the capabilities of their files.
TAR_OPTIONS: Final = "--numeric-owner --xattrs --xattrs-include=security.capability"
# This Python without site-packages and user settings, so that nothing the user installed is loaded.
PYTHON: Final = os.path.realpath(sys.executable)
PACKAGE_PARENT: Final = Path(__file__).resolve().parent.parent


def python_command(module: str, call: str, *arguments: str) -> list[str]:
    """Return a command that runs `call` in a module of this package, with the fastest start of
    Python.
    """
    program = (
        f"import sys; sys.path.append({str(PACKAGE_PARENT)!r}); "
        f"from holdfast_playground import {module}; sys.exit({module}.{call})"
    )
    return [PYTHON, "-I", "-S", "-c", program, *arguments]


def basic_environment() -> dict[str, str]:
    """Return the environment of every process and task; it contains nothing of the user's."""
    return {"PATH": PATH, "LANG": "C.UTF-8", "HOME": os.path.expanduser("~")}


def zookeeper_url(state: ClusterState) -> str:
    """Return the URL where masters are elected."""
    return f"zk://{state.block.zookeeper}:2181/mesos"


def mesos_command(kind: str, state: ClusterState) -> list[str]:
    """Return the command of a "master" or an "agent"; its settings are in the environment."""
    if state.programs:
        program = state.programs.master if kind == "master" else state.programs.agent
        return python_command("installed_process", f"run_{kind}(sys.argv[1:])", program)
    return python_command(
        "mesos_process",
        "main()",
        kind,
        state.library,
        zookeeper_url(state),
        str(state.spec.zookeeper_session_seconds),
    )


def _common_environment(
    ip: str, port: int, place: tuple[str, str], spec: ClusterSpec, layout: Layout
) -> dict[str, str]:
    region, zone = place
    domain = {"fault_domain": {"region": {"name": region}, "zone": {"name": zone}}}
    encryption = _encryption(ip, layout) if spec.tls else {"LIBPROCESS_SSL_ENABLED": "0"}
    return basic_environment() | {
        "GLOG_logtostderr": "1",
        "LIBPROCESS_IP": ip,
        "LIBPROCESS_PORT": str(port),
        **({} if spec.like else {"MESOS_DOMAIN": json.dumps(domain)}),
        "MESOS_HOSTNAME": ip,
        **encryption,
    }


def _encryption(ip: str, layout: Layout) -> dict[str, str]:
    """Return the settings for TLS only, also between masters and agents (Mesos: ssl.md), which are
    identified by address.
    """
    certificate, key = pair(layout.certificates, ip)
    return {
        "LIBPROCESS_SSL_ENABLED": "1",
        "LIBPROCESS_SSL_CA_FILE": str(authority(layout.certificates)),
        "LIBPROCESS_SSL_CERT_FILE": str(certificate),
        "LIBPROCESS_SSL_HOSTNAME_VALIDATION_SCHEME": "openssl",
        "LIBPROCESS_SSL_KEY_FILE": str(key),
        "LIBPROCESS_SSL_VERIFY_IPADD": "1",
        "LIBPROCESS_SSL_VERIFY_SERVER_CERT": "1",
    }


def master_environment(number: int, state: ClusterState, layout: Layout) -> dict[str, str]:
    """Return the settings of a master. Its registry is kept across restarts."""
    spec = state.spec
    settings = {
        "MESOS_AGENT_PING_TIMEOUT": f"{spec.ping_timeout_seconds}secs",
        "MESOS_ALLOCATION_INTERVAL": f"{spec.allocation_interval_ms}ms",
        "MESOS_CLUSTER": "playground",
        "MESOS_MAX_AGENT_PING_TIMEOUTS": str(spec.max_ping_timeouts),
        "MESOS_REGISTRY": "replicated_log",
        "MESOS_WORK_DIR": str(layout.master(number)),
    }
    address = state.block.master(number)
    if state.programs:
        settings |= _flags_of_programs(address, MASTER_PORT, state) | {
            "MESOS_QUORUM": str((spec.masters + 1) // 2),  # one of two masters can go on alone
            "MESOS_ZK": zookeeper_url(state),
        }
    common = _common_environment(address, MASTER_PORT, spec.domain(1), spec, layout)
    if spec.credentials:
        settings |= access.master_settings(layout.access)
    return common | settings | (flags.MASTER if spec.like else {}) | dict(spec.master_settings)


def _flags_of_programs(ip: str, port: int, state: ClusterState) -> dict[str, str]:
    """Return the flags that an installed master or agent reads in its own main function."""
    return {
        "MESOS_IP": ip,
        "MESOS_PORT": str(port),
        "MESOS_ZK_SESSION_TIMEOUT": f"{state.spec.zookeeper_session_seconds}secs",
    }


def _flags_of_installed_agent(
    number: int, installed: Programs, state: ClusterState, layout: Layout
) -> dict[str, str]:
    flags = _flags_of_programs(state.block.agent(number), AGENT_PORT, state) | {
        "MESOS_FETCHER_CACHE_DIR": str(layout.agent_work(number).with_name("fetch")),
        "MESOS_MASTER": zookeeper_url(state),
        "MESOS_RUNTIME_DIR": str(layout.agent_runtime(number)),
        "MESOS_WORK_DIR": str(layout.agent_work(number)),
    }
    subsystems = [programs.EXEC_SUBSYSTEM] if installed.guards_sessions else []
    if state.enforces_limits and state.cgroups.version == 2:
        subsystems += cgroups.LIMITS_V2  # the agent then enables them for its containers
    if subsystems and state.launcher == "linux":
        flags["MESOS_AGENT_SUBSYSTEMS"] = ",".join(subsystems)
    return flags


def agent_environment(number: int, state: ClusterState, layout: Layout) -> dict[str, str]:
    """Return the settings of an agent."""
    spec = state.spec
    machine = layout.agent(number)
    settings = {
        "MESOS_ATTRIBUTES": f"rack:r{number}",
        "MESOS_REGISTRATION_BACKOFF_FACTOR": "200ms",
        "MESOS_HOSTNAME_LOOKUP": "false",
        "MESOS_LAUNCHER": state.launcher,
        "MESOS_LAUNCHER_DIR": str(layout.launcher),
        # The idle master next to each agent has no registry.
        "MESOS_REGISTRY": "in_memory",
        "MESOS_RESOURCES": spec.resources,
        "MESOS_SWITCH_USER": "true" if os.geteuid() == 0 else "false",
        "MESOS_SYSTEMD_ENABLE_SUPPORT": "false",
        "MESOS_WORK_DIR": str(machine),
    }
    if state.launcher == "linux":
        registry = f"http://{state.block.zookeeper}:{REGISTRY_PORT}"
        settings |= {
            "MESOS_CGROUPS_ROOT": agent_cgroup(number, state),
            "MESOS_DOCKER_REGISTRY": registry if spec.registry else str(layout.images),
            "MESOS_DOCKER_STORE_DIR": str(machine / "images"),
            "MESOS_IMAGE_PROVIDERS": "docker",
            "MESOS_IMAGE_PROVISIONER_BACKEND": "copy",
            "MESOS_ISOLATION": f"{LINUX_ISOLATION},namespaces/ipc,{storage.ISOLATOR}",
            "PATH": f"{layout.drivers}:{PATH}",
            "TAR_OPTIONS": TAR_OPTIONS,
            **storage.agent_settings(layout, number, state.block.agent(number)),
        }
    else:
        settings["MESOS_ISOLATION"] = POSIX_ISOLATION
    if state.programs:
        settings |= _flags_of_installed_agent(number, state.programs, state, layout)
    if spec.domain(number)[0] != spec.domain(1)[0]:
        settings[REMOTE] = "true"
    address = state.block.agent(number)
    common = _common_environment(address, AGENT_PORT, spec.domain(number), spec, layout)
    # An agent passes only the listed variables to executors.
    inherited = {"HOLDFAST_FETCH_CACHE_DIR": str(layout.agent_cache(number))}
    if spec.tls:
        # Without its key, because tasks have the executor's user and could read it.
        encryption = {k: v for k, v in common.items() if k.startswith("LIBPROCESS_SSL_")}
        inherited |= basic_environment() | encryption
        del inherited["LIBPROCESS_SSL_CERT_FILE"], inherited["LIBPROCESS_SSL_KEY_FILE"]
    if spec.like:
        settings |= flags.agent(layout, number, state.mesos_version)
        inherited = {k: v for k, v in inherited.items() if k.startswith("LIBPROCESS_SSL_")}
        inherited |= flags.EXECUTOR_VARIABLES
    settings["MESOS_EXECUTOR_ENVIRONMENT_VARIABLES"] = json.dumps(inherited)
    if spec.credentials:
        settings |= access.agent_settings(layout.access)
    settings |= dict(spec.settings(number))
    if settings["MESOS_LAUNCHER"] == "linux":
        wanted, supports_v2 = settings["MESOS_ISOLATION"], supports_cgroups_v2(state.programs)
        settings["MESOS_ISOLATION"] = possible_isolators(wanted, state.cgroups, supports_v2)
    # Without this isolator containers have no mount namespace, and could not resolve the name.
    if layout.hosts.exists() and "filesystem/linux" in settings["MESOS_ISOLATION"].split(","):
        settings[hostnames.HOSTNAME] = agent_name(number)
        settings[hostnames.HOSTS_FILE] = str(layout.hosts)
    return common | settings


def agent_hosts(state: ClusterState) -> str:
    """Return the lines of a hosts file for the agents' host names."""
    numbers = range(1, state.spec.agents + 1)
    return "".join(f"{state.block.agent(number)} {agent_name(number)}\n" for number in numbers)


def write_hosts_file(layout: Layout, state: ClusterState) -> None:
    """Write the file by which agents get host names of their own, if this machine allows them."""
    has_hosts = os.path.exists(hostnames.MACHINE_HOSTS)
    if state.launcher == "linux" and has_hosts and hostnames.are_possible():
        layout.hosts.write_text(agent_hosts(state))


def cluster_cgroup(state: ClusterState) -> str:
    """Return the cgroup, below each hierarchy, that contains all cgroups of the cluster."""
    return f"holdfast-{state.block}"


def agent_cgroup(number: int, state: ClusterState) -> str:
    """Return the cgroup for the containers of one agent."""
    return f"{cluster_cgroup(state)}/agent-{number}"


def write_launcher_programs(layout: Layout, library: str) -> None:
    """Write the programs that an agent from the library expects in its launcher_dir."""
    layout.launcher.mkdir(parents=True, exist_ok=True)
    commands = {
        programs.CONTAINERIZER: python_command(
            "containerizer", "main(sys.argv[1], sys.argv[2:])", library
        ),
        "mesos-io-switchboard": python_command(
            "switchboard", "main(sys.argv[1], sys.argv[2:])", library
        ),
        programs.FETCHER: python_command("fetcher", "main_and_exit()"),
    }
    for name, command in commands.items():
        _write_script(layout.launcher / name, f'exec {shlex.join(command)} "$@"')
    # Without this file, Mesos 1.6, 1.8 and 1.9 leave `isGeneratedForCommandTask_` uninitialised.
    # An agent may then omit its executors when it registers again, and the master refuses it.
    (layout.launcher / "mesos-executor").touch()


def link_launcher_programs(layout: Layout, installed: Programs) -> None:
    """Fill the launcher_dir with the installed programs.

    The agent's launches pass through a script, which gives containers the agents' host names.
    """
    layout.launcher.mkdir(parents=True, exist_ok=True)
    for program in Path(installed.launcher_dir).glob("mesos-*"):
        if program.name != programs.CONTAINERIZER:
            (layout.launcher / program.name).symlink_to(program)
    real = str(Path(installed.launcher_dir, programs.CONTAINERIZER))
    adapted = python_command("containerizer", "run_installed(sys.argv[1], sys.argv[2:])", real)
    _write_script(
        layout.launcher / programs.CONTAINERIZER,
        # Mesos' executors call it too, as a user who may be unable to read this package.
        f'[ "$MESOS_LAUNCHER" != linux ] || exec {shlex.join(adapted)} "$@"',
        f'exec {shlex.quote(real)} "$@"',
    )


def _write_script(path: Path, *lines: str) -> None:
    """Replace the script atomically, because a running agent may call it at any time."""
    draft = path.with_suffix(".new")
    draft.write_text("\n".join(["#!/bin/sh", *lines, ""]))
    draft.chmod(0o755)
    draft.replace(path)


def write_drill_program(layout: Layout) -> None:
    """Write the program for the faults of drills. It takes the same lock as this process."""
    names = [name for name in ("XDG_RUNTIME_DIR", "TMPDIR") if name in os.environ]
    own = [f"{name}={os.environ[name]}" for name in names]
    module = ["-P", "-m", "holdfast_playground.drills", str(layout.directory)]
    command = ["env", f"PATH={PATH}", *own, sys.executable, *module]
    layout.drill_program.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
    layout.drill_program.chmod(0o700)
