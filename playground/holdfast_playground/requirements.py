"""Checks that the Debian packages for Mesos and ZooKeeper are installed."""

import ctypes
import platform
import shutil
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

from holdfast_playground.errors import PlaygroundError
from holdfast_playground.library import LIBEVENT_BUILT_IN_SINCE, NEWEST, as_numbers

# Libraries that libmesos needs to load (DT_NEEDED), or to use SASL, and their packages.
SHARED_LIBRARIES: Final[Mapping[str, str]] = {
    "libsvn_delta-1.so.1": "libsvn1",
    "libsvn_subr-1.so.1": "libsvn1",
    "libapr-1.so.0": "libapr1",
    "libsasl2.so.2": "libsasl2-2",
    "libcurl.so.4": "libcurl4",
    "libssl.so.3": "libssl3",
    "libcrypto.so.3": "libssl3",
}
LIBEVENT: Final[Mapping[str, str]] = {
    "libevent-2.1.so.7": "libevent-2.1-7",
    "libevent_openssl-2.1.so.7": "libevent-openssl-2.1-7",
    "libevent_pthreads-2.1.so.7": "libevent-pthreads-2.1-7",
}
SASL_PLUGIN_PACKAGE: Final = "libsasl2-modules"
SASL_PLUGIN_PATTERN: Final = "*/sasl2/libcrammd5.so*"
ZOOKEEPER_JAR: Final = Path("/usr/share/java/zookeeper.jar")


def is_loadable(name: str) -> bool:
    """Return True if the dynamic linker finds the shared library."""
    try:
        ctypes.CDLL(name)
    except OSError:
        return False
    return True


def has_sasl_plugin() -> bool:
    """Return True if CRAM-MD5 is installed, which Mesos needs even without authentication."""
    return any(
        any(root.glob(SASL_PLUGIN_PATTERN)) or any(root.glob("sasl2/libcrammd5.so*"))
        for root in (Path("/usr/lib"), Path("/usr/lib64"))
    )


def shared_libraries(version: str | None) -> Mapping[str, str]:
    """Return what the library of that version needs. Installed programs (None) bring their own."""
    if version is None:
        return {}
    if as_numbers(version) < LIBEVENT_BUILT_IN_SINCE:
        return {**SHARED_LIBRARIES, **LIBEVENT}
    return SHARED_LIBRARIES


def missing_packages(
    libraries: Mapping[str, str] = SHARED_LIBRARIES,
    loadable: Callable[[str], bool] = is_loadable,
    sasl_plugin: Callable[[], bool] = has_sasl_plugin,
    java: Callable[[], str | None] = lambda: shutil.which("java"),
    zookeeper_jar: Path = ZOOKEEPER_JAR,
) -> list[str]:
    """Return the sorted names of missing Debian packages."""
    missing = {package for name, package in libraries.items() if not loadable(name)}
    if not sasl_plugin():
        missing.add(SASL_PLUGIN_PACKAGE)
    if not zookeeper_jar.exists():
        missing.add("zookeeper")
    if java() is None:
        missing.add("default-jre-headless")
    return sorted(missing)


def explain(missing: Sequence[str]) -> str:
    """Return a line with the missing packages and the command that installs them."""
    names = " ".join(missing)
    return (
        f"The playground needs Debian packages that are not installed: {', '.join(missing)}. "
        f"Install them with: sudo apt-get install --yes --no-install-recommends {names}"
    )


def check(version: str | None = NEWEST) -> None:
    """Raise PlaygroundError if a cluster cannot run here.

    `version` is that of the Mesos library, and None for installed programs.
    """
    if platform.system() != "Linux" or platform.machine() != "x86_64":
        raise PlaygroundError(
            "The playground needs Linux on x86-64, for the official Mesos build; this machine "
            f"has {platform.system()} on {platform.machine()}."
        )
    missing = missing_packages(shared_libraries(version))
    if missing:
        raise PlaygroundError(explain(missing))
