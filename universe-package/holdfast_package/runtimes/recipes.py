"""Says where the programs of each runtime come from, and which of their files it has."""

import platform
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from holdfast_executor.contract.mounts import LENT, LENT_LOADER, LENT_PYTHON
from holdfast_package import tools

PYTHON = (tools.ROOT / ".python-version").read_text().strip()
"""The version that the scheduler runs on; on Linux, x86-64, with glibc 2.17 or later."""

PATRONI_PYTHON = "3.12"
"""On a later one, Patroni refuses many private certificate authorities (VERIFY_X509_STRICT)."""


@dataclass(frozen=True)
class Recipe:
    """`{}` stands for the version. The first of `wheels`, or else of `specs`, is the program."""

    series: Sequence[str]
    """The lock file gets the newest version of each."""
    specs: Sequence[str] = ()
    files: Sequence[str] = ()
    """Patterns for `relocate.copy`, or the programs in the release archive."""
    wheels: Sequence[str] = ()
    release: str = ""
    """The URL of the makers' archive. Their SHA256SUMS is beside it."""
    license: str = ""
    """The licence of that archive."""
    below: str = "."
    """The folder of the runtime that gets the files of the packages."""
    finish: Callable[[Path], None] = lambda folder: None
    server: bool = True
    """Whether services name its version, so that the lock file must keep former versions."""


_PYTHON_FILES = (
    *("python:bin/python3.??", "python:lib/python3.??/*"),
    "lib/libstdc++.so.6",  # wheels expect it on the machine
    *("!*/__pycache__/*", "!*/test/*", "!*/_test*", "!*/config-3*", "!*/ensurepip/*"),
    *("!*/idlelib/*", "!*tkinter*", "!*/turtle*", "!*/pydoc_data/*", "!*curses*", "!*/readline.*"),
)
_PYTHON3 = """\
# This OpenSSL does not know where the machine keeps its certificate authorities.
[ -n "${SSL_CERT_FILE-}" ] || for SSL_CERT_FILE in /etc/ssl/certs/ca-certificates.crt \\
    /etc/pki/tls/certs/ca-bundle.crt /etc/ssl/ca-bundle.pem /etc/ssl/cert.pem; do
    [ -r "$SSL_CERT_FILE" ] && export SSL_CERT_FILE && break
done
"""


def _python(folder: Path) -> None:
    (real,) = folder.glob("bin/python3.*")
    _script(folder / "bin/python3", f'{_PYTHON3}exec "$0{real.suffix}" "$@"')
    if (platform.system(), platform.machine()) == ("Linux", "x86_64"):  # elsewhere it cannot run
        # This byte code stays valid when the times of the files change.
        options = ("-q", "--invalidation-mode=unchecked-hash", "-s", str(folder))
        tools.run("compileall", *options, str(folder / "lib"), python=(str(real), "-IB"))


def _accept_private_authorities(folder: Path) -> None:
    """Keep the default TLS context as tolerant as the scripts in stored definitions expect it."""
    module = folder / f"lib/python{PYTHON}/ssl.py"
    text, count = re.subn(r"\s*\|\s*_ssl\.VERIFY_X509_STRICT", "", module.read_text())
    if count != 1:
        raise tools.BuildError(f"{module} sets VERIFY_X509_STRICT {count} times instead of once.")
    module.write_text(text)


def _executors_python(folder: Path) -> None:
    """Add the program for images. Started by CentOS 7's loader as an argument, Python crashes."""
    _accept_private_authorities(folder)
    _python(folder)
    (real,) = folder.glob("bin/python3.*")
    usual = b"/lib64/ld-linux-x86-64.so.2"
    lent = f"{LENT}/{LENT_LOADER}".encode().ljust(len(usual), b"\0")
    (folder / LENT_PYTHON).write_bytes(real.read_bytes().replace(usual, lent, 1))
    (folder / LENT_PYTHON).chmod(0o755)


def _patroni(folder: Path) -> None:
    _python(folder / "python")
    start = 'exec "${0%/*}/../python/bin/python3" -I'
    _script(folder / "bin/patroni", f'{start} -m patroni "$@"')
    control = "from patroni.ctl import ctl; ctl(prog_name='patronictl')"
    _script(folder / "bin/patronictl", f'{start} -c "{control}" "$@"')


def _valkey(folder: Path) -> None:
    # The server takes its role from the name by which it is called.
    for role in ("sentinel", "check-aof", "check-rdb"):
        (folder / f"bin/valkey-{role}").symlink_to("valkey-server")
    for program in sorted(folder.glob("bin/*")):
        program.with_name(program.name.replace("valkey", "redis")).symlink_to(program.name)


def _jre(folder: Path) -> None:
    # The files stay where they are, because they look for libraries above their JAVA_HOME.
    for part in folder.glob("openjdk/lib/jvm/*"):
        (folder / part.name).symlink_to(part.relative_to(folder))


def _script(path: Path, text: str) -> None:
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


RECIPES = {
    "python": Recipe(
        [PYTHON],
        ["python {}.*", "libstdcxx"],
        _PYTHON_FILES,
        finish=_executors_python,
        server=False,
    ),
    "restic": Recipe(["0"], ["restic {}.*"], ["bin/restic"], server=False),
    "rsync": Recipe(["3"], ["rsync {}.*"], ["bin/rsync"], server=False),
    "etcd": Recipe(
        ["3.6"],
        release="https://github.com/etcd-io/etcd/releases/download/v{0}/etcd-v{0}-linux-amd64.tar.gz",
        files=["etcd", "etcdctl", "etcdutl"],
        license="Apache-2.0",
    ),
    "valkey": Recipe(
        ["9"], ["valkey-server {}.*"], ["bin/valkey-server", "bin/valkey-cli"], finish=_valkey
    ),
    "postgresql": Recipe(
        ["17", "18"],
        ["postgresql {}.*", "libuuid"],  # the extension uuid-ossp links it
        [
            *("postgresql:*", "libpq:*", "!include/*", "!*.a", "!*/pgxs/*", "!*/pkgconfig/*"),
            *("!*ecpg*", "!*pgtypes*", "!*plpython*", "!*plperl*", "!share/doc/*", "!share/man/*"),
        ],
    ),
    "patroni": Recipe(
        ["4"],
        [f"python {PATRONI_PYTHON}.*", "libstdcxx"],
        _PYTHON_FILES,
        # All are named, because the version of ydiff that Patroni asks for has no wheel.
        wheels=[
            *("patroni=={}.*", "click", "kazoo", "prettytable", "psutil", "psycopg2-binary"),
            *("python-dateutil", "PyYAML", "tzdata", "urllib3", "wcwidth", "ydiff"),
        ],
        below="python",
        finish=_patroni,
    ),
    "jre": Recipe(
        ["17"],  # Cassandra 5.0 runs on no later one, and Kafka 4 on no earlier one
        ["openjdk {}.*"],
        [
            *("lib/jvm/bin/java", "lib/jvm/bin/keytool", "lib/jvm/release", "lib/jvm/conf/*"),
            *("lib/jvm/lib/*", "lib/jvm/legal/*", "!*/src.zip", "!*/ct.sym", "!*_nocoops.jsa"),
            *("!*[xj]awt.so", "!*font*", "!*splash*", "!*jsound*", "!*lcms*", "!*jpeg*"),
        ],
        below="openjdk",
        finish=_jre,
    ),
}
