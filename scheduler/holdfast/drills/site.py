"""Tells the core what this process has for drills, while a service has any."""

import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from holdfast.core.conditions.scheduler import of_scheduler
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.events import DrillSiteChanged
from holdfast.core.framework.view import FrameworkView
from holdfast.core.records.drill_site import DEFAULT_DRILL_SITE, DrillSite
from holdfast.drills.playground import Playground
from holdfast.notify.routes import Routes
from holdfast.service.model import Fault

LOOK_SECONDS = 1.0
REST_SECONDS = 0.1


@dataclass
class SiteWatch:
    """`has_successor` returns whether a standby waits, or something restarts this scheduler."""

    routes: Routes
    playground: Playground | None
    has_successor: Callable[[], bool]
    vitals: Callable[[], Vitals]
    _site: DrillSite = DEFAULT_DRILL_SITE
    _faults: Mapping[Fault, str] | None = None
    _news: threading.Event = field(default_factory=threading.Event)

    def changes(self, view: FrameworkView) -> list[DrillSiteChanged]:
        """Return an event if the site is not as it was told last."""
        services = view.services.values()
        if not any(each.service.drills or each.running_drill for each in services):
            return []
        if self._faults is None and self.playground is not None:
            self._faults = self.playground.faults()
        troubles = of_scheduler(services, True, self.vitals())  # the core knows of the master
        site = DrillSite(
            playground=self._faults,
            has_successor=self.has_successor(),
            told=frozenset(name for name in view.services if self.routes.tells_failures(name)),
            after=self.routes.after if self.routes.routes else 0.0,
            troubles=tuple(
                f"{each.code}: {each.subject} {each.code.headline}" for each in troubles
            ),
        )
        before, self._site = self._site, site
        return [] if site == before else [DrillSiteChanged(site)]

    def wake(self) -> None:
        """Look soon: a service may have got drills. Safe from any thread."""
        self._news.set()

    def run(
        self,
        view: Callable[[], FrameworkView],
        post: Callable[[DrillSiteChanged], None],
        stop: threading.Event,
    ) -> None:
        """Post each change until `stop` is set."""
        while not stop.wait(REST_SECONDS):
            self._news.wait(LOOK_SECONDS)
            self._news.clear()
            for event in self.changes(view()):
                post(event)
