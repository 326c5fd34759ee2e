"""Reads the svc.yml that the scheduler is started with, and makes its start from it."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cache
from pathlib import Path

from holdfast.core.records.scheduler_starts import SchedulerStart, is_same_definition
from holdfast.daemon import package_placement
from holdfast.daemon.package_placement import PLACEMENT
from holdfast.daemon.settings import Settings
from holdfast.daemon.starting import stored_service
from holdfast.engine.exit import EXIT_BAD_INPUT, Fatal
from holdfast.inputs.problems import Problem, Warn
from holdfast.ready_made import shipped_version
from holdfast.service.encode import with_all_keys
from holdfast.service.expansion import beyond_limits
from holdfast.service.load import Definition, open_file, read_definition
from holdfast.service.model import ServiceSpec
from holdfast.service.name_clashes import name_clashes
from holdfast.service.problems import ServiceError
from holdfast.service.settings.present import present_settings
from holdfast.service.settings.staying import has_staying, undecided, why_undecided, with_staying
from holdfast.service.used_variables import settings_in
from holdfast.state.store import Record

Peek = Callable[[str], Record | None]
"""Returns the stored record at a path, if there is one."""

OUTDATED = (
    "the scheduler's variables do not fit the settings that the service has now, so this start"
    " changes nothing. Give it the values that `holdfast settings` shows"
)


class OwnDefinition:
    """The file and its templates, each read once, with the scheduler's variables.

    `service` is what they say before the records are known. Settings that stay can change that.
    All methods raise Fatal.
    """

    def __init__(
        self, path: Path, environment: Mapping[str, str], settings: Settings, warn: Warn
    ) -> None:
        self._chooses_placement = package_placement.is_open(environment)
        if self._chooses_placement:
            environment = {**environment, PLACEMENT: package_placement.DEFAULT}
        self._path, self._environment, self._settings = path, environment, settings
        self._warn = warn
        self._warned: set[Problem] = set()
        self._found: dict[frozenset[tuple[str, str]], Definition] = {}
        """By the variables: a start asks for the same ones several times, also at a takeover."""
        try:
            self._text, read_template = open_file(path)
            self._read_template = cache(read_template)
            self._first = self._first_variables()
            self.service = self._read(self._first, quietly=has_staying(self._text))
        except ServiceError as error:
            raise Fatal(str(error), EXIT_BAD_INPUT) from error
        self._shipped = shipped_version(path) if path.is_file() else ""
        self._needs_records = self._chooses_placement or has_staying(self._text)
        self.variables = dict(settings_in(self._text, environment))
        """Those of the scheduler's variables that the file is read with. `start` updates them."""

    def start(self, scheduler: str, peek: Peek) -> SchedulerStart:
        """Return the start of the scheduler with that name. `peek` raises StoreError."""
        variables, service = self._first, self.service
        if self._needs_records:
            try:
                stored = stored_service(peek, self.service.name, scheduler)
                variables = self._variables(*stored) if stored else self._environment
                service = self._read(variables)
            except ServiceError as error:
                raise Fatal(str(error), EXIT_BAD_INPUT) from error
        service = self._as_before(variables, scheduler, peek) or service
        used = settings_in(self._text, variables)
        present = present_settings(self._text, used, self.variables)
        start = SchedulerStart(
            scheduler, service, self._settings.app_version, shipped=self._shipped
        )
        return replace(start, settings=present, yaml=self._text, variables=used)

    def early_start(self, scheduler: str, peek: Peek) -> SchedulerStart | None:
        """Return the start before it leads; None if that depends on records that are not there yet.

        The leader may be restoring them: the defaults of a new service would then order an update.
        """
        if self._needs_records and stored_service(peek, self.service.name, scheduler) is None:
            return None
        return self.start(scheduler, peek)

    def require_decided(self) -> None:
        """Refuse to rebuild lost records if the service may have other values than this file."""
        if names := undecided(self._text, self._environment):
            why = f"--rebuild: {why_undecided(names)}. Nothing was changed"
            raise Fatal(why, EXIT_BAD_INPUT)

    def require_valid_as_new(self) -> None:
        """Refuse the mistakes that are only warnings for a service that exists already."""
        try:
            if self._warned:
                self._definition(self._environment, in_use=False)
        except ServiceError as error:
            raise Fatal(str(error), EXIT_BAD_INPUT) from error

    def _as_before(self, given: Mapping[str, str], name: str, peek: Peek) -> ServiceSpec | None:
        """Return the service as releases before 0.17.0 read its texts, if the records have it so.

        The file and its variables are then unchanged, so the start must not count as an order.
        """
        has_escapes = self._found[frozenset(given.items())].has_escapes
        if has_escapes and (stored := stored_service(peek, self.service.name, name)):
            running, last = stored
            with suppress(ServiceError):  # those releases refused these values
                read = self._definition(given, in_use=True, escapes=False)
                former = self._settings.applied_to(read.spec)
                if is_same_definition(former, running) or (
                    last and is_same_definition(former, last.definition)
                ):
                    return former
        return None

    def _first_variables(self) -> Mapping[str, str]:
        """The variables of an existing service may be wrong with today's defaults."""
        if has_staying(self._text) and self._tried(self._environment) is None:
            former = with_staying(self._text, self._environment, {})
            if self._tried(former) is not None:
                return former
        return self._environment

    def _variables(self, running: ServiceSpec, last: SchedulerStart | None) -> Mapping[str, str]:
        """Return the variables with the values that stay.

        A restart with the same file and variables must give the same definition as the last start,
        even if an update has changed such a value since. Else it would count as an order.
        """
        known = [running, *([last.definition] if last and not last.refused else [])]
        if self._chooses_placement:
            self._keep_placement(known)
        choices = [with_staying(self._text, self._environment, with_all_keys(s)) for s in known]
        tried = [self._tried(variables) for variables in choices]
        for spec, variables, found in zip(known, choices, tried, strict=True):
            if found is not None and is_same_definition(found, spec):
                return variables
        is_no_order = last is None or self._shipped not in ("", last.shipped)
        if tried[0] is None and is_no_order:  # it must lead all the same
            self._warn_once(Problem(0, "", OUTDATED, str(self._path)))
            return self._first
        return choices[0]

    def _keep_placement(self, known: list[ServiceSpec]) -> None:
        variables = with_staying(self._text, self._environment, with_all_keys(known[0]))
        kept = package_placement.kept(known, lambda it: self._tried({**variables, PLACEMENT: it}))
        self._environment = {**self._environment, PLACEMENT: kept}
        self.variables.update(settings_in(self._text, self._environment))

    def _warn_once(self, problem: Problem) -> None:
        if problem not in self._warned:
            self._warned.add(problem)
            self._warn(problem)

    def _tried(self, variables: Mapping[str, str]) -> ServiceSpec | None:
        with suppress(ServiceError):  # it is raised if the scheduler needs these variables
            return self._read(variables, quietly=True)
        return None

    def _read(self, variables: Mapping[str, str], quietly: bool = False) -> ServiceSpec:
        key = frozenset(variables.items())
        if key not in self._found:
            self._found[key] = self._definition(variables, in_use=True)
        found = self._found[key]
        if not quietly:
            # Only warnings: the file may be that of a service that runs already.
            remarks = beyond_limits(found.spec) or name_clashes(found.spec)
            for problem in (*found.warnings, *remarks):
                self._warn_once(problem)
        return self._settings.applied_to(found.spec)

    def _definition(
        self, variables: Mapping[str, str], in_use: bool, escapes: bool = True
    ) -> Definition:
        return read_definition(
            self._text,
            source=str(self._path),
            read_template=self._read_template,
            environment=variables,
            folder=self._path.parent,
            in_use=in_use,
            escapes=escapes,
        )
