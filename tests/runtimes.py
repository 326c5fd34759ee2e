"""The runtimes for tests and benchmarks, built once into the user's cache.

They are those of `./package build`, except that etcd is compiled from its makers' Go modules:
tests download only from package registries.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1] / "universe-package"))  # for benchmarks

from holdfast.conda.cache import cached
from holdfast_package.runtimes import archive, bundle, lock
from tests.services import makers

ETCD_MODULES = [f"go.etcd.io/etcd/{part}/v3" for part in ("server", "etcdctl", "etcdutl")]


def folder(*names: str) -> Path:
    """Return a folder for `--runtimes` with Python, restic, rsync and each NAME or NAME-VERSION."""
    wanted = ("python", "restic", "rsync", *names)
    files = sorted({built(runtime) for name in wanted for runtime in locked(name)})

    def unpack(target: Path) -> None:
        bundle.write(target / "all.tar", files)
        subprocess.run(["tar", "-xf", "all.tar"], cwd=target, check=True)
        (target / "all.tar").unlink()

    return cached("runtimes", files, unpack) / "runtimes"


def locked(name: str) -> list[str]:
    """Return each NAME-VERSION that the lock file has for a NAME or a NAME-VERSION."""
    found = [runtime for runtime in lock.read() if name in (runtime, runtime.partition("-")[0])]
    assert found, f"{lock.FILE} has no {name}"
    return found


def built(runtime: str) -> Path:
    """Return the archive of NAME-VERSION."""
    entry = lock.read()[runtime]
    return archive.build(runtime, entry, supplied()[runtime] if entry.release else None)


def supplied(lock_file: Path = lock.FILE) -> dict[str, Path]:
    """Return what `artifacts.build` takes instead of the makers' archives."""
    names = [name for name in lock.read(lock_file) if name.startswith("etcd-")]
    return {name: _etcd(name.removeprefix("etcd-")) for name in names}


def build_options(lock_file: Path = lock.FILE) -> list[str]:
    """Return the same as options of `./package build`."""
    return [f"--archive={runtime}={file}" for runtime, file in supplied(lock_file).items()]


def _etcd(version: str) -> Path:
    top = f"etcd-v{version}-linux-amd64"

    def compile_into(target: Path) -> None:
        go = shutil.which("go") or str(makers.conda("go-nocgo") / "bin/go")
        with tempfile.TemporaryDirectory() as scratch:
            for command in (
                [go, "mod", "init", "tests"],
                [go, "get", *(f"{module}@v{version}" for module in ETCD_MODULES)],
                [go, "build", "-trimpath", "-ldflags=-s -w", "-o", f"{top}/", *ETCD_MODULES],
                ["mv", f"{top}/server", f"{top}/etcd"],
                ["tar", "-czf", f"{target / top}.tar.gz", top],
            ):
                environment = {**os.environ, "CGO_ENABLED": "0"}
                subprocess.run(command, cwd=scratch, env=environment, check=True)

    return cached("compiled-etcd", version, compile_into) / f"{top}.tar.gz"
