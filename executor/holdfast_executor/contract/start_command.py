"""Builds the command that starts the fetched archive on an agent.

The executor has more rights on the agent than its tasks, which have the same user: its token can
start containers, also as root. So the command runs the archive only if it is exactly what the
scheduler sent. From the first instruction on, other processes of the user cannot read the
executor's memory, environment or files, and it dumps no core. docs/install/runtimes.md says what is
left of this protection on an agent without Python.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from holdfast_executor.contract import ARCHIVE_NAME, RUNTIMES_FOLDER

CANNOT_START = "holdfast-executor cannot start: "
"""Begins the line in `stderr` that says why."""
SCRIPT = ".holdfast-start.sh"
"""The name of the scheduler's `runtimes/start.sh` in the sandbox."""

START = """\
import ctypes, hashlib, os, sys
libc = ctypes.CDLL(None)
libc.prctl(4, 0, 0, 0, 0)
if sys.version_info < (3, 8):
    sys.exit(
        f"this agent has no Python 3.8 or later: its python3 is {sys.version.split()[0]}. "
        "Install a newer one, or start the scheduler with --runtimes"
    )
source = os.path.abspath(sys.argv[1])
with open(source, "rb") as archive:
    content = archive.read()
found = hashlib.sha256(content).hexdigest()
if found != sys.argv[2]:
    sys.exit(
        f"{source} is not the executor that the scheduler sent: its sha256 is {found}, not "
        f"{sys.argv[2]}. Something changed it on its way or in the cache of this agent. Nothing of "
        "it was run, and the data is as it was. The next start fetches it again"
    )
sys.argv = [source]
try:
    is_x86 = os.uname().machine == "x86_64" and sys.maxsize > 2**32
    copy = libc.syscall(319, b"executor", 1) if is_x86 else os.memfd_create("executor")
    os.write(copy, content)
    source = f"/proc/self/fd/{copy}"
except (AttributeError, OSError):
    pass
sys.path.insert(0, source)
from holdfast_executor.main import main
del content
sys.exit(main())
"""
"""PR_SET_DUMPABLE is 4 (prctl(2)). Python reads modules from the archive when they are imported, so
they come from a copy in memory: other processes of the user can write to the sandbox. Kernels
before 3.17 do not support that. 319 is memfd_create(2), which a Python for an old glibc lacks.
"""
_QUOTED_START = shlex.quote(START)


class ServedRuntimes(NamedTuple):
    """The runtimes that a scheduler serves below `url`, and the script that installs them.

    `digests` has the SHA-256 of each archive, by NAME-VERSION. Agents cache files by their names,
    so each name contains the digest.
    """

    url: str
    script_sha256: str
    digests: Mapping[str, str]

    @property
    def script(self) -> str:
        return f"holdfast-start-{self.script_sha256}.sh"

    def archive(self, runtime: str) -> str:
        return f"{self.with_digest(runtime)}.tar.gz"

    def with_digest(self, runtime: str) -> str:
        return runtime and f"{runtime}.{self.digests.get(runtime, 'missing')}"

    def newest(self, name: str) -> str:
        """Return the runtime of that name with the highest version; "" if there is none."""
        found = [each for each in self.digests if each.startswith(f"{name}-")]
        return max(found, key=lambda each: list(map(int, re.findall(r"\d+", each))), default="")

    def for_executor(self, of_pod: Sequence[str]) -> tuple[str, ...]:
        """Return the runtimes that an executor may need, in the order of the script's arguments."""
        return self.newest("python"), self.newest("rsync"), *of_pod

    def files(self, of_pod: Sequence[str] = (), archives: bool = False) -> dict[str, str]:
        """Return the URLs that the agent fetches, by their paths in the sandbox.

        Without `archives` the script downloads those that the agent has not unpacked yet.
        """
        names = map(self.archive, filter(None, self.for_executor(of_pod))) if archives else ()
        paths = {SCRIPT: self.script, **{f"{RUNTIMES_FOLDER}/{name}": name for name in names}}
        return {path: f"{self.url}/{name}" for path, name in paths.items()}


def start_command(
    sha256: str, served: ServedRuntimes | None = None, of_pod: Sequence[str] = ()
) -> str:
    """Return the shell command that runs the archive in the current folder if it has that digest.

    Without site packages, PYTHON* variables and modules in the sandbox (-I, -S).
    """
    return python_command(f"-IS -c {_QUOTED_START} {ARCHIVE_NAME} {sha256}", served, of_pod)


def python_command(
    arguments: str, served: ServedRuntimes | None, of_pod: Sequence[str] = ()
) -> str:
    """Return the shell command that installs the runtimes, and runs Python with those arguments."""
    if served is None:
        return f"exec python3 {arguments}"
    wanted = shlex.join((served.url, *map(served.with_digest, served.for_executor(of_pod))))
    return f"""\
holdfast_script=$(cat {SCRIPT}) &&
holdfast_sum=$(printf '%s\\n' "$holdfast_script" | sha256sum) || exit
[ "$holdfast_sum" = '{served.script_sha256}  -' ] ||
{{ echo '{CANNOT_START}{SCRIPT} was changed on its way from the scheduler' >&2; exit 1; }}
eval "$holdfast_script"
holdfast_prepare {wanted}
exec "$holdfast_python" {arguments}"""
