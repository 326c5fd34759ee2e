"""The doctor's task: finds out what its agent has, and posts that to the doctor.

It runs on Python 3.8 or later, and can import the executor's archive.
"""

from __future__ import annotations

import json
import os
import platform
import re
import shutil
import ssl
import subprocess
import sys
import threading
import urllib.error
import urllib.request
from pathlib import Path
from typing import NamedTuple

from holdfast_executor.contract.stamp import Stamp
from holdfast_executor.linux.descriptors import folder_fd
from holdfast_executor.linux.stamp_attribute import write_stamp
from holdfast_executor.volumes import disk_support, fscrypt

DRIVER_FOLDERS = ("/usr/local/bin", "/usr/local/sbin", "/usr/bin", "/opt/bin")
_OF_LAUNCH_HELPER = b"MESOS_CONTAINERIZER_LAUNCH_INFO="


class Facts(NamedTuple):
    """What an agent has. A limit of the task's cgroup is None if there is none.

    `tar_options` is the agent's variable TAR_OPTIONS, or None if the task cannot read it.
    `has_only_cgroups_v2` is true if the host mounts the unified hierarchy at /sys/fs/cgroup.
    """

    python: str
    is_runtime: bool
    kernel: str
    rsync: str
    has_tls_1_3: bool
    has_threads: bool
    memory_limit: int | None
    cpu_quota: int | None
    cache: str
    cache_problem: str
    encryption_problem: str
    has_ceph: bool
    has_driver: bool
    trusts_scheduler: bool = True
    stamp_problem: str = ""
    tar_options: str | None = None
    has_only_cgroups_v2: bool = False


def find(cache: str, driver_mark: str) -> Facts:
    """Look at this machine. `cache` is the folder in which executors keep runtimes."""
    rsync = re.search(r"version v?(\d+(?:\.\d+)+)", _output("rsync", "--version"))
    drivers = (Path(folder, "dvdcli") for folder in (*DRIVER_FOLDERS, *os.get_exec_path()))
    return Facts(
        python=platform.python_version(),
        is_runtime=Path.cwd() in Path(sys.executable).resolve().parents,
        kernel=platform.release(),
        rsync=rsync[1] if rsync else "",
        has_tls_1_3=ssl.HAS_TLSv1_3,
        has_threads=_has_threads(),
        memory_limit=_limit("memory", "memory.limit_in_bytes", "memory.max"),
        cpu_quota=_limit("cpu", "cpu.cfs_quota_us", "cpu.max"),
        cache=cache,
        cache_problem=_cache_problem(cache),
        encryption_problem=_encryption_problem(),
        has_ceph=bool(_output("/usr/bin/python3", "-Ic", _FIND_CEPH)),
        has_driver=any(_contains(file, driver_mark) for file in drivers),
        stamp_problem=_stamp_problem(),
        tar_options=_tar_options(),
        has_only_cgroups_v2=os.path.exists("/sys/fs/cgroup/cgroup.controllers"),
    )


_FIND_CEPH = "from importlib.util import find_spec as f; f('rados') and f('rbd') and print(1)"


def _output(*command: str) -> str:
    if shutil.which(command[0]) is None:
        return ""
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def _contains(file: Path, mark: str) -> bool:
    if not os.access(file, os.R_OK):
        return False
    with file.open("rb") as stream:
        return mark.encode() in stream.read(1 << 20)


def _has_threads() -> bool:
    try:
        threading.Thread().start()
    except RuntimeError:
        return False
    return True


def _limit(controller: str, version_1: str, version_2: str) -> int | None:
    """Return the lowest limit of this process' cgroup and its parents (cgroups(7))."""
    words = []
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, names, group = line.split(":", 2)
        if not names or controller in names.split(","):
            own = Path("/sys/fs/cgroup", names and controller, group.lstrip("/"))
            files = (each / (version_1 if names else version_2) for each in (own, *own.parents))
            words += [file.read_text().split()[0] for file in files if os.access(file, os.R_OK)]
    return min((int(word) for word in words if word.isdigit() and int(word) < 2**62), default=None)


def _cache_problem(folder: str) -> str:
    if not os.access(folder, os.W_OK | os.X_OK):
        return "is missing, or the user cannot write in it"
    return "is mounted with noexec" if os.statvfs(folder).f_flag & os.ST_NOEXEC else ""


def _encryption_problem() -> str:
    """Encrypt a folder in the sandbox, which is on the disk of ROOT volumes."""
    with folder_fd(".") as sandbox:
        identifier = None
        os.mkdir("encrypted")
        try:
            identifier = fscrypt.add_key(sandbox, os.urandom(64))
            with folder_fd("encrypted") as folder:
                fscrypt.set_policy(folder, identifier)
                os.close(os.open(".", os.O_TMPFILE | os.O_WRONLY, 0o600, dir_fd=folder))
        except OSError as error:
            if error.errno in fscrypt.NOT_SUPPORTED:
                return disk_support.why_not(sandbox, error)
            return f"encrypting a folder failed: {error.strerror}. Check the disk of the work_dir"
        finally:
            os.rmdir("encrypted")
            if identifier:
                fscrypt.remove_key(sandbox, identifier)
    return ""


def _stamp_problem() -> str:
    """Stamp a folder in the sandbox, which is on the disk of ROOT volumes."""
    os.mkdir("stamped")
    try:
        with folder_fd("stamped") as folder:
            write_stamp(folder, Stamp("doctor"))
    except OSError as error:
        return error.strerror or str(error)
    finally:
        os.rmdir("stamped")
    return ""


def _tar_options() -> str | None:
    """Read TAR_OPTIONS from the process with which Mesos has launched this container.

    Executors do not inherit the agent's environment, but `mesos-containerizer launch` does.
    """
    process = Path("/proc/self")
    try:
        while True:
            variables = (process / "environ").read_bytes().split(b"\0")
            if any(each.startswith(_OF_LAUNCH_HELPER) for each in variables):
                break
            parent = (process / "stat").read_bytes().rpartition(b")")[2].split()[1]
            process = Path("/proc", parent.decode())
    except OSError:  # the task is not root, or no ancestor is that process
        return None
    values = (each.partition(b"=")[2] for each in variables if each.startswith(b"TAR_OPTIONS="))
    return next(values, b"").decode(errors="replace")


def post(url: str, facts: Facts) -> None:
    """Send the facts. They are no secret, so an untrusted certificate is one more fact."""
    context = ssl.create_default_context()
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # allows private authorities
    if not facts.trusts_scheduler:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
    try:
        urllib.request.build_opener(*handlers).open(url, json.dumps(facts).encode(), 10).close()
    except urllib.error.URLError as error:
        if not isinstance(error.reason, ssl.SSLCertVerificationError):
            sys.exit(f"tasks cannot reach --host and --port: {error.reason}. Check the firewall")
        post(url, facts._replace(trusts_scheduler=False))


if __name__ == "__main__":
    post(sys.argv[1], find(*sys.argv[2:]))
