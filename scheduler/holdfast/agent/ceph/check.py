"""Checks whether this agent can attach replicated volumes, and says what is missing."""

from __future__ import annotations

import argparse
import os
from contextlib import suppress
from pathlib import Path
from typing import Iterator, Sequence

from holdfast import __version__
from holdfast.agent.ceph import (
    ext4,
    installed,
    kernel_client,
    monitors,
    processes,
    user_client,
    xfs,
)
from holdfast.agent.ceph.agent_process import agent_findings
from holdfast.agent.ceph.dvdcli import is_ours
from holdfast.agent.ceph.findings import FAILED, NOTE, OK, WARNING, Finding
from holdfast.agent.ceph.host import client_kind
from holdfast.agent.ceph.places import keys_folder, own_file, run_folder
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.state import why_unfit
from holdfast.agent.ceph.settings import key_digest, keyring_of, own_conf

EXIT_FAILED, EXIT_WARNING = 6, 11
"""Those of `holdfast`."""
NOBODY = "192.0.2.0:0/1"
"""No client has this address (RFC 5737). It is blocked for a second, to prove the key's right."""

_TOOLS = {
    "mkfs.xfs": "xfsprogs",
    "mount": "mount",
    "unshare": "util-linux",
}
_QEMU_MODULES = ("usr/lib/*/qemu/block-rbd.so", "usr/lib*/qemu*/block-rbd.so")


def parser(command: str, description: str) -> argparse.ArgumentParser:
    """Return a parser with the options of a check."""
    made = argparse.ArgumentParser(f"{own_file().name} {command}", description=description)
    made.add_argument("--folder", type=Path, default=Path("/usr/local/bin"), help="of dvdcli")
    made.add_argument("--agent-pid", type=int, help="the Mesos agent, if it has another name")
    return made


def run(arguments: Sequence[str]) -> int:
    given = parser("check", "Check this agent.").parse_args(arguments)
    require_root()
    return report(given.folder, given.agent_pid)


def require_root() -> None:
    if os.geteuid() != 0:
        raise StorageError(Fault.AGENT, "this needs root. Repeat it with sudo")


def report(folder: Path, agent_pid: int | None) -> int:
    """Print the findings, and return the exit code."""
    results = set()
    for each in _findings(folder, agent_pid):
        print(f"{each.result:8}{each.subject}: {each.text}", flush=True)
        results.add(each.result)
    if FAILED in results:
        print("This agent is not ready for replicated volumes. Correct what has failed.")
        return EXIT_FAILED
    if WARNING in results:
        print("Nothing has failed, but see the warnings.")
        return EXIT_WARNING
    print("This agent is ready for replicated volumes.")
    return 0


def _findings(folder: Path, agent_pid: int | None) -> Iterator[Finding]:
    yield _driver(folder / "dvdcli")
    of_classes = list(_classes())  # first, because the kind of client depends on their monitors
    yield from _machine()
    yield from of_classes
    yield from agent_findings(agent_pid)


def _classes() -> Iterator[Finding]:
    classes = sorted(file.stem for file in keys_folder().glob("*.keyring"))
    if not classes:
        remedy = "Type `holdfast storage install NAME --conf FILE --keyring FILE`"
        yield Finding(FAILED, "keys", f"{keys_folder()} has none. {remedy}")
    for name in classes:
        try:
            yield from _storage(name)
        except StorageError as error:
            yield Finding(FAILED, f"storage {name}", error.text)


def _driver(file: Path) -> Finding:
    remedy = "Type `holdfast storage install`"
    if not file.is_file() or not is_ours(file):
        return Finding(FAILED, "driver", f"{file} is not Holdfast's. {remedy}")
    if file.read_bytes() != own_file().read_bytes():
        return Finding(WARNING, "driver", f"{file} is not that of Holdfast {__version__}. {remedy}")
    return Finding(OK, "driver", f"{file} of Holdfast {__version__}")


def _machine() -> Iterator[Finding]:
    kind, why = client_kind(sorted(keys_folder().glob("*.keyring")))
    tools = {**_TOOLS, **kernel_client.TOOLS, **(user_client.TOOLS if why else {})}
    missing = {package for tool, package in tools.items() if not processes.find(tool)}
    if why and not any(any(Path("/").glob(each)) for each in _QEMU_MODULES):
        missing.add("qemu-block-extra")
    if missing:
        remedy = f"On Debian, type `apt-get install {' '.join(sorted(missing))}`"
        yield Finding(FAILED, "packages", f"some are missing. {remedy}")
    else:
        yield Finding(OK, "packages", "all are installed")
    devices = [each for each in ("/dev/fuse", "/dev/loop-control") if not os.path.exists(each)]
    if not why:
        yield Finding(OK, "block devices", "from the kernel's driver")
    elif devices:
        yield Finding(FAILED, "block devices", f"{why}, and {devices[0]} does not exist")
    else:
        yield Finding(OK, "block devices", f"from a {kind} client, which is slower: {why}")
    if "xfs" not in Path("/proc/filesystems").read_text().split():
        try:
            processes.run("modprobe", "xfs")
        except StorageError as error:
            yield Finding(FAILED, "file system", f"the kernel has no XFS: {error.text}")
    if kernel_client.kernel() < xfs.LEAST_KERNEL:
        yield Finding(WARNING, "file system", xfs.TOO_OLD)
    yield from _encryption()


def _encryption() -> Iterator[Finding]:
    why = ext4.why_unusable(kernel_client.kernel())
    if why := why or ("" if processes.find("mkfs.ext4") else ext4.NO_MKFS):
        yield Finding(NOTE, "encryption", f"only plain volumes work here: {why}")


def _storage(name: str) -> Iterator[Finding]:
    from holdfast.agent.ceph.reach import silent_osds

    subject, (managed, is_current) = f"storage {name}", installed.connect(name)
    link, state = managed.connection, managed.state()
    user, pool = link.user, link.pool
    monitors.remember(name, state.cluster, " ".join(state.monitors))
    if not is_current:
        yield Finding(
            WARNING,
            subject,
            f"no monitor of {name}.conf answers, but those of the last mount do. Type `holdfast"
            f" storage install {name} --conf FILE --keyring FILE` with the scheduler's files",
        )
    if former := _with_another_key(name, key_digest(name, user)):
        yield Finding(
            WARNING,
            subject,
            f"these volumes were mounted with a former key, and hang when Ceph no longer takes it:"
            f" {', '.join(former)}. Restart their instances",
        )
    if why := why_unfit(state):
        raise StorageError(Fault.REFUSED, f"the pool {pool} is not safe: {why}")
    if state.inactive:
        text = f"{state.inactive} placement groups are inactive. See `ceph health detail`"
        raise StorageError(Fault.UNREACHABLE, text)
    if state.full or state.used >= 1:
        raise StorageError(
            Fault.REFUSED,
            f"the pool {pool} is full, so writes to a volume hang. See `ceph df`, and `ceph osd"
            f" pool get-quota {pool}`",
        )
    _require_monitor_for_kernel(name, " ".join(state.monitors))
    if silent := silent_osds(link):
        raise StorageError(
            Fault.UNREACHABLE,
            f"requests from here to {', '.join(silent)} hang, and so would a volume. Look at"
            " `ceph status`, and at the network and firewall from here to there",
        )
    link.ask("osd blocklist", blocklistop="add", addr=NOBODY, expire=1.0)
    yield Finding(
        OK,
        subject,
        f"client.{user} can write and fence. The pool {pool} keeps {state.copies} copies, each in"
        f" another {state.failure_domain}",
    )
    answer = link.ask_manager("pg stat")
    if isinstance(answer, StorageError) and answer.fault is Fault.REFUSED:
        text = "the key lacks `mgr 'allow r'`, so a scheduler with it cannot tell stale copies"
        yield Finding(WARNING, subject, text)


def _require_monitor_for_kernel(name: str, addresses: str) -> None:
    """The check's own client prefers Ceph's second protocol, and the kernel the first one."""
    if client_kind([keyring_of(name)], addresses)[0] != kernel_client.KernelClient.KIND:
        return
    used = kernel_client.v1_monitors(addresses, own_conf(name))
    if used and not any(map(monitors.listens, used)):
        raise StorageError(
            Fault.UNREACHABLE,
            f"the kernel's driver reaches no monitor at {', '.join(used)}. Look at the network and"
            " firewall from here to there",
        )


def _with_another_key(name: str, digest: str) -> list[str]:
    """Return the images of the class that are mounted here with another key."""
    found = []
    for file in sorted(run_folder().glob("*/key")):
        with suppress(FileNotFoundError):  # it was unmounted meanwhile
            storage, image, used = file.read_text().split()
            if storage == name and used != digest:
                found.append(image)
    return found
