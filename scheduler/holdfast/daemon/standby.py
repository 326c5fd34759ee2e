"""Prepares what a leader needs and no record decides: the executor's archive, and the API.

The API is built last. A standby builds it while it waits, and a scheduler that leads at once builds
it after it has subscribed.
"""

from collections.abc import Callable, Collection, Mapping
from typing import Any, Protocol

from starlette.types import ASGIApp

from holdfast import programs
from holdfast.adoption.surveyor import Surveyor
from holdfast.agent.backup import download
from holdfast.api.auth.credentials_file import CredentialsFile
from holdfast.api.server.deferred import DeferredApp
from holdfast.api.server.sessions import Executors
from holdfast.backup.repositories import NONE, Repositories
from holdfast.backup.store import BackupStore
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.framework.config import Framework
from holdfast.daemon.first_start import why_not_added
from holdfast.discovery.announcer import Announcer
from holdfast.discovery.leader_watch import LeaderWatch
from holdfast.images.checker import ImageChecker
from holdfast.mesos.access import Access
from holdfast.mesos.agents import Agents
from holdfast.mesos.channel import CallResult, rejected
from holdfast.mesos.inventory import Inventory, ask_master
from holdfast.runtimes.folder import NO_RUNTIMES, RuntimeFolder
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec
from holdfast.zookeeper.client import FailFastClient, new_client


class _Master(Protocol):
    """Knows the address of the master that we are subscribed to."""

    @property
    def master_url(self) -> str | None: ...

    def call(self, message: Mapping[str, Any]) -> CallResult: ...


class Awaited:
    """Stands for an engine that does not exist yet, so that the API can be built before it."""

    def __init__(self) -> None:
        self._engine: Any = None
        self._link: _Master | None = None

    def came(self, engine: Any, link: _Master) -> None:
        """Pass everything to `engine` from now on."""
        self._engine, self._link = engine, link

    @property
    def master_url(self) -> str | None:
        return self._link.master_url if self._link else None

    def call_master(self, message: Mapping[str, Any]) -> CallResult:
        """Send a call that changes nothing the engine knows of."""
        return self._link.call(message) if self._link else rejected("no master is connected")

    def __getattr__(self, name: str) -> Any:
        return getattr(self._engine, name)


class Prepared:
    """The executor's archive with its name, and the API, whose engine follows later."""

    def __init__(
        self,
        framework: Framework,
        many: bool,
        access: Access,
        agent_access: Access,
        credentials: CredentialsFile | None,
        vitals: Callable[[], Vitals],
        read: Callable[[Hosted], ServiceSpec],
        where: tuple[str, int, bool],
        names: Collection[str] = (),
        repositories: Repositories | None = None,
        settings: Mapping[str, str] | None = None,
        check_needs: Callable[[ServiceSpec], None] = lambda _spec: None,
        images: ImageChecker | None = None,
        runtimes: RuntimeFolder = NO_RUNTIMES,
        ignored: Collection[str] = (),
        zookeeper: Callable[[str], FailFastClient] = new_client,
        marathons: Collection[str] = (),
    ) -> None:
        """`many`: the framework has many services. `where`: the host and port at which agents reach
        the API, and whether it uses TLS. The other arguments are those of the API.
        """
        executor = runtimes.executor()
        self.executor_sha256 = executor.sha256
        # Agents cache the archive by name, so the name contains a hash.
        self.executor = f"holdfast-executor-{self.executor_sha256}.pyz"
        # Without a repository, no task of a backup or a restore is sent to an agent.
        self.backup_program = programs.backup_starter() if repositories is not None else ""
        self.awaited = Awaited()
        self.images = images or ImageChecker()
        self.repositories = repositories
        source: Any = self.awaited
        self.runtimes = runtimes
        artifacts = {self.executor: executor.content, **runtimes.artifacts()}
        if repositories is not None:
            artifacts[repositories.artifact] = repositories.restic.read_bytes()
            backup = programs.backup()
            artifacts[download.artifact(download.PROGRAM, backup.sha256)] = backup.content

        def ask(roles: Collection[str]) -> Inventory:
            return ask_master(access, self.awaited.master_url, roles)

        self.surveyor = Surveyor(
            access, agent_access, lambda: self.awaited.master_url, zookeeper, marathons
        )
        self.leaders = LeaderWatch(lambda: source.view.services)
        self.announcer = Announcer(lambda: source.view.services, self.leaders)
        self.agents = Agents(access, agent_access, lambda: self.awaited.master_url)
        self.backup_store = BackupStore(
            repositories or NONE, framework.name, many, lambda: source.view.services
        )
        self.executors = Executors(self.awaited.call_master, *where)

        def make_app() -> ASGIApp:
            # These import FastAPI and all routes, which is most of the work.
            from holdfast.api.app import create_app
            from holdfast.api.context import Context

            context = Context(
                source,
                framework,
                many=many,
                read=read,
                settings=settings,
                artifacts=artifacts,
                ask_master=ask,
                agents=self.agents,
                executors=self.executors,
                vitals=vitals,
                find_backups=self.backup_store.find,
                backup_store=self.backup_store,
                leaders=self.leaders,
                check_needs=check_needs,
                why_not_added=lambda name: why_not_added(
                    name, framework, ignored, access, lambda: self.awaited.master_url
                ),
                first_look=self.surveyor.initial_survey,
                images=self.images,
            )
            return create_app(context, credentials, names)

        self.app = DeferredApp(make_app)
