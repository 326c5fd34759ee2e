"""Identity of the framework for the Mesos master and for ZooKeeper."""

from dataclasses import dataclass

from holdfast.service.admission.admit import Source, require_admission
from holdfast.service.admission.policy import Policy
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec
from holdfast.service.service_section import DEFAULT_USER


@dataclass(frozen=True, slots=True)
class Framework:
    """What the master and the store are told of it. `web_url` None is the API itself; `region` is
    where pods of its services go that name none. Tasks run as `task_users` alone, if there are any.
    `allowed_commands` has the digests of the commands from `--allow-command`. `records` is the
    repository for copies of the scheduler's records, if any.
    """

    name: str
    user: str
    principal: str
    zookeeper: str
    web_url: str | None = None
    region: str | None = None
    task_users: tuple[str, ...] = ()
    allowed_commands: frozenset[str] = frozenset()
    records: str = ""
    runtimes: tuple[str, ...] = ()
    """Those that its scheduler serves, as NAME-VERSION."""

    @property
    def policy(self) -> Policy:
        """What definitions may do."""
        return Policy(self.task_users, self.allowed_commands, records=self.records)

    def service(self, hosted: Hosted, in_use: bool = False) -> ServiceSpec:
        """Read one of many services. If root is forbidden, the default user is the framework's."""
        allows_root = not self.task_users or DEFAULT_USER in self.task_users
        user = DEFAULT_USER if allows_root else self.user
        return hosted.spec(self.principal, self.region, in_use, user)


def framework_of(service: ServiceSpec, task_users: tuple[str, ...] = ()) -> Framework:
    """Return the framework of a single service. Raises ServiceError if it is not admitted."""
    require_admission(service, None, Source.FILE, Policy(task_users))
    return Framework(
        service.name,
        service.user,
        service.principal,
        service.zookeeper,
        service.web_url,
        task_users=task_users,
    )
