"""The Mesos flags of open DC/OS 2.2, from gen/dcos-config.yaml and gen/calc.py of dcos/dcos.

Left out are the flags that need modules, daemons or programs besides the library of Mesos, and
those that assume one agent on a machine. `cgroups/all` would mount further hierarchies.
"""

import json
import re
from typing import Final

from holdfast_playground.cgroups import controllers_v1
from holdfast_playground.dcos import root
from holdfast_playground.dcos.launch import AGENT_MOUNTS, AGENT_ROOT
from holdfast_playground.dcos.paths import SYSROOT
from holdfast_playground.layout import Layout
from holdfast_playground.library import as_numbers

MASTER: Final = {
    "MESOS_FAIR_SHARING_EXCLUDED_RESOURCE_NAMES": "gpus",
    "MESOS_FILTER_GPU_RESOURCES": "true",
    "MESOS_FRAMEWORK_SORTER": "random",
    "MESOS_HOSTNAME_LOOKUP": "false",
    "MESOS_MAX_COMPLETED_FRAMEWORKS": "10",
    "MESOS_MAX_COMPLETED_TASKS_PER_FRAMEWORK": "100",
    "MESOS_MIN_ALLOCATABLE_RESOURCES": "cpus:0.01;mem:32;ports:1",
    "MESOS_OFFER_TIMEOUT": "2mins",
    "MESOS_REGISTRY_FETCH_TIMEOUT": "60secs",
    "MESOS_REGISTRY_STORE_TIMEOUT": "60secs",
    "MESOS_ROLE_SORTER": "random",
    "MESOS_SLAVE_REMOVAL_RATE_LIMIT": "100/1mins",
}
EXECUTOR_VARIABLES: Final = {
    "PATH": "/usr/bin:/bin",
    "SHELL": "/usr/bin/bash",
    "LIBPROCESS_NUM_WORKER_THREADS": "8",
}
ISOLATORS: Final = (
    "cgroups/cpu,cgroups/mem,disk/du,network/cni,filesystem/linux,docker/runtime,docker/volume,"
    "volume/sandbox_path,volume/secret,posix/rlimits,namespaces/pid,namespaces/ipc,"
    "linux/capabilities"
)
SECCOMP_SINCE: Final = (1, 8)
FURTHER_CGROUPS: Final = ("blkio", "devices", "hugetlb", "net_cls", "net_prio", "pids")
"""DC/OS has `cgroups/all`, which would mount the missing hierarchies on this machine for good.
`cpuset` fails if several agents create their common parent at the same time."""
PROFILE: Final = "seccomp.json"
REFUSED_CALLS: Final = (
    "_sysctl add_key afs_syscall clock_adjtime create_module get_kernel_syms getpmsg keyctl "
    "kexec_file_load kexec_load membarrier migrate_pages move_pages nfsservctl pkey_alloc "
    "pkey_free pkey_mprotect putpmsg request_key security swapoff swapon sysfs tuxcall uselib "
    "userfaultfd ustat vserver"
)
LATER_CALLS: Final = {"execveat", "preadv2", "pwritev2", "statx"}


def agent(layout: Layout, number: int, mesos_version: str) -> dict[str, str]:
    """Return the settings of an agent. Mesos ignores a variable for a flag that it lacks."""
    cgroups = [f"cgroups/{one}" for one in FURTHER_CGROUPS if one in controllers_v1()]
    seccomp = ["linux/seccomp"] if as_numbers(mesos_version) >= SECCOMP_SINCE else []
    return {
        "MESOS_ATTRIBUTES": "",
        "MESOS_CGROUPS_ENABLE_CFS": "true",
        "MESOS_DISALLOW_SHARING_AGENT_PID_NAMESPACE": "true",
        "MESOS_EXECUTOR_REGISTRATION_TIMEOUT": "10mins",
        "MESOS_EXECUTOR_REREGISTRATION_TIMEOUT": "10secs",
        "MESOS_GC_DELAY": "2days",
        "MESOS_GC_NON_EXECUTOR_CONTAINER_SANDBOXES": "true",
        "MESOS_ISOLATION": ",".join([*cgroups, ISOLATORS, *seccomp]),
        "MESOS_RECONFIGURATION_POLICY": "additive",
        "MESOS_RECOVERY_TIMEOUT": "24hrs",
        "MESOS_SECCOMP_CONFIG_DIR": str(layout.launcher),
        "MESOS_SECCOMP_PROFILE_NAME": PROFILE,
        AGENT_ROOT: str(layout.agent_root(number).resolve()),
        AGENT_MOUNTS: json.dumps(root.mounts(layout, number)),
    }


def write_seccomp_profile(layout: Layout) -> None:
    """Allow the system calls that DC/OS allows: nearly all of CentOS 7, and four later ones."""
    header = (layout.stock_programs / SYSROOT / "usr/include/asm/unistd_64.h").read_text()
    names = set(re.findall(r"__NR_(\w+)", header)) - set(REFUSED_CALLS.split()) | LATER_CALLS
    allowed = {"names": sorted(names), "action": "SCMP_ACT_ALLOW"}
    profile = {
        "defaultAction": "SCMP_ACT_ERRNO",
        "archMap": [{"architecture": "SCMP_ARCH_X86_64", "subArchitectures": []}],
        "syscalls": [{**allowed, "args": [], "includes": {}, "excludes": {}}],
    }
    (layout.launcher / PROFILE).write_text(json.dumps(profile))
