"""Checks that a scheduler has the runtimes of the svc.yml that it is started with."""

from collections.abc import Collection

from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.daemon.own_definition import Peek
from holdfast.daemon.start_images import service_to_update
from holdfast.engine.exit import EXIT_BAD_INPUT, Fatal
from holdfast.service.problems import ServiceError
from holdfast.service.runtimes import require_runtimes


def require_runtimes_of(
    start: SchedulerStart, peek: Peek, served: Collection[str], is_new: bool = False
) -> None:
    """Raise Fatal if the start would install or update the service, and a runtime is missing."""
    try:
        require_runtimes(start.definition, served)
    except ServiceError as error:
        if is_new or service_to_update(start, peek) is not None:
            raise Fatal(str(error), EXIT_BAD_INPUT) from error
