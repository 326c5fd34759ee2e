"""`mesos-containerizer`: the program that an agent runs to start a container. Standard library
only.

The agent runs `mesos-containerizer launch FLAGS`, with the container's launch information as JSON
in the environment. The library's own class for that subcommand does the work and ends by executing
the container's command. Imports of this module slow down every launch.
"""

from __future__ import annotations

import ctypes
import os
import struct

from holdfast_playground import hostnames
from holdfast_playground.libmesos import LibMesos, Pointer

TYPE_CHECKING = False  # without the import of `typing`
if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import Final

LAUNCH_INFO: Final = "MESOS_CONTAINERIZER_LAUNCH_INFO"
SYSRQ_TRIGGER: Final = "/proc/sysrq-trigger"
SUBCOMMANDS: Final = {
    "launch": "24MesosContainerizerLaunch",
    "network-cni-setup": "23NetworkCniIsolatorSetup",
}


def without_missing_mounts(launch_info: str) -> str:
    """Return the launch information without the mask of /proc/sysrq-trigger if the kernel has no
    such file.
    """
    if SYSRQ_TRIGGER not in launch_info or os.path.exists(SYSRQ_TRIGGER):
        return launch_info
    import json

    info = json.loads(launch_info)
    info["mounts"] = [
        mount
        for mount in info.get("mounts", [])
        if not mount.get("target", "").endswith(SYSRQ_TRIGGER)
    ]
    return json.dumps(info)


def execute(mesos: LibMesos, name: str, arguments: Sequence[str]) -> int:
    """Run a subcommand by its Mesos class; return its exit code, or never if it executes a
    command.
    """
    mangled = f"5mesos8internal5slave{SUBCOMMANDS[name]}"
    command = mesos.room()
    # The object is built by hand, because its constructor is inlined: the virtual table's address
    # point, the name, and the flags with a virtual base where getFlags() says.
    table = mesos.address(f"_ZTVN{mangled}E") + 16
    ctypes.memmove(command, struct.pack("<Q", table), 8)
    mesos.write_string(command + 8, name)
    base = mesos.call(f"_ZN{mangled}8getFlagsEv", Pointer(command), returns=ctypes.c_size_t)
    sample = mesos.room()
    mesos.call(f"_ZN{mangled}5FlagsC1Ev", Pointer(sample))
    flags = base - mesos.virtual_base_offset(sample, -3)
    mesos.call(f"_ZN{mangled}5FlagsC1Ev", Pointer(flags))
    mesos.load_flags(base, "MESOS_CONTAINERIZER_", arguments)
    result: int = mesos.call(f"_ZN{mangled}7executeEv", Pointer(command), returns=ctypes.c_int)
    return result


def adapt(arguments: Sequence[str]) -> Sequence[str]:
    """Adapt a launch to the playground: change this process' environment, and return the
    arguments to use.
    """
    launch_info = os.environ.get(LAUNCH_INFO)
    if arguments[0] == "launch" and launch_info:
        if "PLAYGROUND_AGENT_ROOT" in os.environ:
            from holdfast_playground.dcos.launch import in_root

            launch_info = in_root(launch_info)
        elif hostnames.HOSTS_FILE in os.environ:
            launch_info = hostnames.with_hosts_file(launch_info)
        os.environ[LAUNCH_INFO] = without_missing_mounts(launch_info)
    elif hostnames.HOSTS_FILE in os.environ:
        return hostnames.with_hosts_flag(arguments)
    return arguments


def main(library: str, arguments: Sequence[str]) -> int:
    """Run `mesos-containerizer SUBCOMMAND FLAGS` from the library."""
    if not arguments or arguments[0] not in SUBCOMMANDS:
        raise SystemExit(
            f"mesos-containerizer: unknown subcommand {arguments[:1]}; expected one of "
            f"{sorted(SUBCOMMANDS)}"
        )
    arguments = adapt(arguments)
    return execute(LibMesos(library), arguments[0], arguments[1:])


def run_installed(program: str, arguments: Sequence[str]) -> None:
    """Become an installed `mesos-containerizer SUBCOMMAND FLAGS`."""
    os.execv(program, [program, *adapt(arguments)])
