"""Keeps the snapshot of each service, and renews those that have changed."""

from dataclasses import replace

from holdfast.core.drills.runner import DrillRunner
from holdfast.core.framework.services import Services
from holdfast.core.framework.shared_names import StoredClashes
from holdfast.core.view import View


class ServiceViews:
    """Adds drills and shared names to the views of the cores."""

    def __init__(self, services: Services, drills: DrillRunner, clashes: StoredClashes) -> None:
        self._services, self._drills, self._clashes = services, drills, clashes
        self._views: dict[str, View] = {}
        self._basis: object = None
        self.definitions = object()
        """Replaced when the `configs` of the views have changed."""

    def all(self, now: float) -> dict[str, View]:
        """Return a picture of each service as it was after its last step."""
        services, clashes = self._services, self._clashes.by_service
        if self._basis != (basis := (self._drills.site, clashes)):
            self._basis = basis
            services.changed.update(dict.fromkeys(services))
        for name in (*services.changed, *self._drills.changing):
            if name not in services:
                self._views.pop(name, None)
                self.definitions = object()
                continue
            view = self._drills.shown(name, services[name].view(now))
            if name not in self._views or self._views[name].configs != view.configs:
                self.definitions = object()
            self._views[name] = replace(view, clashes=clashes[name]) if name in clashes else view
        services.changed.clear()
        return dict(self._views)
