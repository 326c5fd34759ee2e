"""Caches the view of each service, and rebuilds only the views that may have changed.

A *view* is an immutable snapshot of a service, which the API reads. The service builds most of its
view itself. This module adds two things that only the framework knows: the service's *drills*
(failures that an operator causes on purpose), and the names that clash with other services.
"""

from dataclasses import replace

from holdfast.core.drills.runner import DrillRunner
from holdfast.core.framework.services import HostedServices
from holdfast.core.framework.shared_names import NameClashes
from holdfast.core.view import View


class ServiceViews:
    """The latest view of each service of the framework."""

    def __init__(self, services: HostedServices, drills: DrillRunner, clashes: NameClashes) -> None:
        self._services = services
        self._drills = drills
        self._clashes = clashes
        self._views: dict[str, View] = {}
        """The cached views, by service name."""
        self._shared_inputs: object = None
        """The scheduler's drill settings and the name clashes with which the views were built. A
        change of either can affect every view."""
        self.definitions_token = object()
        """A new object whenever a service comes or goes, or its stored definitions change. Readers
        compare it to find out whether what they derived from the definitions is still valid."""

    def current_views(self, now: float) -> dict[str, View]:
        """Return by name the view of each service, as the service was after its last step."""
        services = self._services
        clashes_by_service = self._clashes.by_service
        shared_inputs = (self._drills.site, clashes_by_service)
        if self._shared_inputs != shared_inputs:
            self._shared_inputs = shared_inputs
            services.with_outdated_view.update(dict.fromkeys(services))

        # A drill can progress without a step of its service, so those views are always rebuilt.
        for name in (*services.with_outdated_view, *self._drills.services_with_drills):
            if name not in services:  # it was removed
                self._views.pop(name, None)
                self.definitions_token = object()
                continue
            view = self._drills.with_drills(name, services[name].view(now))  # adds the drills
            if name not in self._views or self._views[name].configs != view.configs:
                self.definitions_token = object()
            if name in clashes_by_service:
                view = replace(view, name_clashes=clashes_by_service[name])
            self._views[name] = view
        services.with_outdated_view.clear()
        return dict(self._views)
