"""The settings of a framework: its identity in Mesos and ZooKeeper, and what its services may do.

A framework that hosts many services gets these settings from the scheduler's options. A framework
with a single service gets its identity from that service's svc.yml, the service's *definition*.
"""

from dataclasses import dataclass

from holdfast.service.admission.admit import Source, require_admission
from holdfast.service.admission.policy import Policy
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec
from holdfast.service.service_section import DEFAULT_USER


@dataclass(frozen=True, slots=True)
class Framework:
    """The settings that apply to the framework and to all of its services."""

    name: str
    """The framework's name in Mesos."""
    user: str
    """The Unix user in the framework's FrameworkInfo."""
    principal: str
    """The Mesos principal with which the framework subscribes and reserves resources."""
    zookeeper: str
    """The address of the ZooKeeper that stores the framework's records."""
    web_url: str | None = None
    """The URL that Mesos shows for the framework. None means the URL of the scheduler's API."""
    region: str | None = None
    """The region for pods that name no region. None if the framework names none either."""
    task_users: tuple[str, ...] = ()
    """The only Unix users that tasks may run as. Empty allows all users."""
    allowed_commands: frozenset[str] = frozenset()
    """The digests of the shell commands that definitions may run on the scheduler's machine, from
    `--allow-command`."""
    records_repository: str = ""
    """The name of the backup repository for copies of the scheduler's records; "" for none."""
    runtimes: tuple[str, ...] = ()
    """The software packages that the scheduler serves to tasks, each as NAME-VERSION."""

    @property
    def policy(self) -> Policy:
        """The rules that a definition must meet to be accepted."""
        return Policy(self.task_users, self.allowed_commands, records=self.records_repository)

    def parse_hosted_service(self, hosted: Hosted, in_use: bool = False) -> ServiceSpec:
        """Parse the svc.yml of a service in a framework of many services. Raises ServiceError.

        `hosted` has the text of the file. `in_use` is True if the file was accepted earlier. Tasks
        run as root (`DEFAULT_USER`) by default. If root is forbidden, the default is `self.user`.
        """
        allows_root = not self.task_users or DEFAULT_USER in self.task_users
        default_user = DEFAULT_USER if allows_root else self.user
        return hosted.spec(self.principal, self.region, in_use, default_user)


def framework_of(service: ServiceSpec, task_users: tuple[str, ...] = ()) -> Framework:
    """Return the settings of a framework that has only this service.

    Raises ServiceError if the definition is not acceptable, such as for a user not in `task_users`.
    """
    require_admission(service, None, Source.FILE, Policy(task_users))
    return Framework(
        service.name,
        service.user,
        service.principal,
        service.zookeeper,
        service.web_url,
        task_users=task_users,
    )
