"""Four faults that do not heal by themselves.

Each function causes its fault, and returns once the fault has taken effect. It returns a function
that tells whether the cause is gone, because a crashing member can look healthy for a moment.
"""

import os
import random
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager

from tests.cluster.running_service import holdfast, wait_until
from tests.collecting import files
from tests.services.advice.subject import Subject
from tests.services.harness import DEPLOY_SECONDS

IsGone = Callable[[], bool]
LEAST_DAMAGED_BYTES, MOST_DAMAGED_BYTES = 512, 16384


def lost_machine(subject: Subject, _clean_up: ExitStack) -> IsGone:
    agent = subject.agent_of(subject.victim())
    subject.cluster.agent_remove(agent.number)
    return lambda: agent.ip not in subject.hosts().values()


def damaged_file(subject: Subject, _clean_up: ExitStack) -> IsGone:
    """Turn a machine off, overwrite the beginning of data files, and turn the machine on."""
    victim = subject.victim()
    agent, folder = subject.agent_of(victim), subject.folder_of(victim)
    with _until_logged(subject, subject.damage_error):
        subject.cluster.agent_kill(agent.number)
        for path in files(subject.data_files, folder):
            length = min(max(path.stat().st_size, LEAST_DAMAGED_BYTES), MOST_DAMAGED_BYTES)
            with path.open("r+b") as file:
                file.write(random.Random(0).randbytes(length))
        subject.cluster.agent_start(agent.number)
    return lambda: True  # the test reads the data of each member


def bad_setting(subject: Subject, _clean_up: ExitStack) -> IsGone:
    with _until_logged(subject, subject.setting_error):
        holdfast(subject.url, "update", "start", "-o", subject.bad_setting, "--yes")
    return lambda: subject.get("plans/deploy")["status"] == "COMPLETE"


def full_volume(subject: Subject, clean_up: ExitStack) -> IsGone:
    """Fill a volume beyond its size, so that its agent ends the instance at each start."""
    victim = subject.victim()
    folder, (full,) = subject.folder_of(victim), subject.instances()[victim]["volumes"]
    used_mb = int(subprocess.check_output(("du", "-sm", folder)).split()[0])
    ballast = folder / "ballast"
    clean_up.callback(ballast.unlink, missing_ok=True)
    with ballast.open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, int(full["size"] * 1.1 - used_mb) << 20)

    def has_failed() -> bool:
        return (subject.instances()[victim]["cause"] or {}).get("kind") == "disk_full"

    def has_room() -> bool:
        volumes = subject.instances()[victim]["volumes"]
        return any(each["id"] != full["id"] or each["size"] > full["size"] for each in volumes)

    wait_until(f"the agent ends {victim}", has_failed, DEPLOY_SECONDS, every=1)
    return has_room


@contextmanager
def _until_logged(subject: Subject, error: str) -> Iterator[None]:
    before = subject.logged(error)
    yield
    what = f"the server logs {error!r}"
    wait_until(what, lambda: subject.logged(error) - before, DEPLOY_SECONDS, every=1)


FAULTS = (bad_setting, damaged_file, full_volume, lost_machine)
DESTROY_DATA = (damaged_file, lost_machine)
