"""What the operator who starts a scheduler allows definitions to do."""

from dataclasses import dataclass

from holdfast.service.admission.commands import SchedulerCommand, digest, scheduler_commands
from holdfast.service.model import ServiceSpec
from holdfast.service.policy.model import SitePolicy


@dataclass(frozen=True, slots=True)
class Policy:
    """Tasks run only as `task_users`, if there are any.

    `allowed` has the digests of the commands from `--allow-command`. `from_files` has the ids of
    those from a svc.yml that a scheduler of the service was started with. `site` is the file of
    `--policy`; None where it is not known, as in the reader of svc.yml. `records` is the repository
    for copies of the scheduler's records, if any.
    """

    task_users: tuple[str, ...] = ()
    allowed: frozenset[str] = frozenset()
    from_files: frozenset[str] = frozenset()
    site: SitePolicy | None = None
    records: str = ""

    def allows(self, command: SchedulerCommand) -> bool:
        """Return whether the command may run on the scheduler's machine."""
        return digest(command.text) in self.allowed or command.id in self.from_files

    def waiting(self, spec: ServiceSpec) -> list[str]:
        """Return a message for each command of a stored definition that may not run."""
        return [
            f"{path} {needs_permission(command)}"
            for path, command in scheduler_commands(spec)
            if not self.allows(command)
        ]


DEFAULT_POLICY = Policy()
"""Any user, and no command."""


def needs_permission(command: SchedulerCommand) -> str:
    """Return why the command does not run, and the remedy. The subject of the sentence is left
    out."""
    return (
        "waits for permission to run on the scheduler's machine. Read it in `holdfast describe`."
        f" To allow it, start all schedulers with {command.option}"
    )
