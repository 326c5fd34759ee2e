"""An operator who only types what `holdfast status` prints ends each fault of each service.

One service runs alone with `-k etcd`, and one of its faults with `-k 'etcd and lost_machine'`.
"""

import os
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.cluster import preloaded
from tests.cluster.running_service import wait_until
from tests.images.apps import needs_images
from tests.services import harness
from tests.services.advice.faults import DESTROY_DATA, FAULTS
from tests.services.advice.person import Operator
from tests.services.advice.ready_made import READY_MADE
from tests.services.advice.single_image import SingleImage
from tests.services.advice.subject import Subject
from tests.services.harness import Writes

REPAIR_SECONDS = 600.0
WRITE_PAUSE_SECONDS = 0.2
SUBJECTS = [
    pytest.param(each, id=each.kind, marks=harness.needs(*each.programs))
    for each in (SingleImage, *READY_MADE)
]

pytestmark = [pytest.mark.slow, pytest.mark.long, pytest.mark.timeout(1800), needs_images]


class Deployment:
    """Keeps one service for the tests of all faults. A test that fails closes it."""

    def __init__(self, subject_type: type[Subject]) -> None:
        self._type, self._stack = subject_type, ExitStack()
        self._subject: Subject | None = None
        self.acknowledged: set[int] = set()
        """The writes of earlier tests, which later faults must not lose."""

    def subject(self) -> Subject:
        if self._subject is None:
            # Some servers have another user than the tests, whose own folders are closed to them.
            folder = self._stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-"))
            os.chmod(folder, 0o711)
            self._subject = self._type(self._stack, Path(folder))
        return self._subject

    def close(self) -> None:
        self._subject, self.acknowledged = None, set()
        self._stack.close()


@pytest.fixture(scope="module", params=SUBJECTS)
def deployment(request: pytest.FixtureRequest) -> Iterator[Deployment]:
    shared = Deployment(request.param)
    yield shared
    shared.close()


@pytest.mark.parametrize("fault", FAULTS)
def test_following_the_advice_ends_the_fault(deployment: Deployment, fault) -> None:
    try:
        subject = deployment.subject()
        try:
            deployment.acknowledged = survive(subject, fault, deployment.acknowledged)
        except BaseException:
            print(diagnosis(subject))
            raise
    except BaseException:
        deployment.close()
        raise


def survive(subject: Subject, fault, earlier: set[int]) -> set[int]:
    """Cause the fault under a writing client, and leave the service to the operator.

    Return the numbers that every member must have from now on.
    """
    wait_until("the service is healthy", lambda: is_healthy(subject), harness.DEPLOY_SECONDS, 2)
    writes = Writes(subject.writing, subject.errors, WRITE_PAUSE_SECONDS)
    with ExitStack() as clean_up, writes:
        backed_up = None
        if isinstance(subject, SingleImage) and fault in DESTROY_DATA:
            backed_up = set(writes.acknowledged)
            subject.back_up()
            writes.wait_for_more()
        began = time.monotonic()
        is_gone = fault(subject, clean_up)
        print(f"The fault took effect after {time.monotonic() - began:.0f} s.")
        may_be_lost = set() if backed_up is None else writes.acknowledged - backed_up
        operator = Operator(subject.url, REPAIR_SECONDS)
        try:
            operator.follow_advice(lambda: is_gone() and is_healthy(subject))
        finally:
            print("\n".join(operator.dialogue))
        print(f"Healthy {time.monotonic() - began:.0f} s after the fault, by {operator.typed}.")
        writes.wait_for_more()
    wanted = (earlier | writes.acknowledged) - may_be_lost
    assert_all_members_have(subject, wanted)
    return wanted


def is_healthy(subject: Subject) -> bool:
    return type_command(subject, "health").returncode == 0


def type_command(subject: Subject, *words: str):
    return preloaded.run_cli(["--url", subject.url, *words], dict(os.environ), None, 120)


def assert_all_members_have(subject: Subject, numbers: set[int]) -> None:
    """Fail unless each member serves these numbers. Followers get some time for the last ones."""
    missing: object = None

    def have_all() -> bool:
        nonlocal missing
        try:
            missing = {name: sorted(numbers - has) for name, has in subject.copies().items()}
        except subject.errors as error:
            missing = error
            return False
        return len(missing) == subject.members and not any(missing.values())

    try:
        wait_until(f"{subject.members} members have all acknowledged writes", have_all, every=2)
    except AssertionError as error:
        raise AssertionError(f"{error}; missing: {missing!r}") from None


def diagnosis(subject: Subject) -> str:
    """Return what Holdfast explains and what the servers have logged last."""
    commands = [("explain",), *(("logs", name, "--lines=40") for name in subject.instances())]
    results = ((" ".join(words), type_command(subject, *words)) for words in commands)
    return "\n".join(f"$ holdfast {words}\n{done.stdout}{done.stderr}" for words, done in results)
