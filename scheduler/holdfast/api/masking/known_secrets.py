"""Collects the secret values of each service, from all of its revisions."""

import threading
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from pathlib import Path

import holdfast
from holdfast.core.framework.view import FrameworkView
from holdfast.core.view import View
from holdfast.service.encode import to_json
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec
from holdfast.service.recipe import unpack_source
from holdfast.service.recipe_secrets import secret_settings, secrets_of_tasks
from holdfast.service.redact import forms_of
from holdfast_executor.contract.masking import PART_AT_CUT


@dataclass(slots=True)
class _OfService:
    """What is known of one service. A value stays secret after its revision is dropped."""

    values: set[str] = field(default_factory=set)
    forms: frozenset[str] = frozenset()
    recipes: frozenset[str] = frozenset()
    configurations: frozenset[str] = frozenset()
    hosted: Hosted | None = None


class KnownSecrets:
    """Reads each revision once, when a reader first asks about its service. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._services: dict[str, _OfService] = {}

    def forms(self, framework: FrameworkView, service: str | None) -> set[str]:
        """Return the secrets of one service or of all, in each form that a text can have them."""
        found: set[str] = set()
        with self._lock:
            for name in self._services.keys() - framework.services.keys():
                del self._services[name]
            for name, view in framework.services.items():
                if service in (None, name):
                    known = self._services.setdefault(name, _OfService())
                    _update(known, view, framework.hosted.get(name))
                    found |= known.forms
        return found


def _update(known: _OfService, view: View, hosted: Hosted | None) -> None:
    recipes = frozenset(revision.recipe for revision in view.revisions)
    specs: Mapping[str, ServiceSpec] = {**view.configs, view.target_id: view.service}
    ids = frozenset(specs)
    if (recipes, ids, hosted) == (known.recipes, known.configurations, known.hosted):
        return
    sources = list(filter(None, map(unpack_source, recipes - known.recipes)))
    if hosted is not None:
        sources.append((hosted.yaml, hosted.environment))
    for yaml, environment in sources:
        known.values.update(secret_settings(yaml, environment))
    for id_ in ids - known.configurations:
        known.values.update(secrets_of_tasks(specs[id_]))
    known.recipes, known.configurations, known.hosted = recipes, ids, hosted
    names = list(_public_names(specs.values()))
    secret = [
        value
        for value in known.values
        if len(value) >= PART_AT_CUT and not any(value in name for name in names)
    ]
    words = set(filter(_is_own_word, secret))
    forms = {form for value in secret if value not in words for form in forms_of(value)}
    if words:
        lines = {line for spec in specs.values() for line in _lines_in(to_json(spec))} - words
        forms.update(line for line in lines if any(word in line for word in words))
    known.forms = frozenset(forms)


@lru_cache(maxsize=1024)
def _is_own_word(value: str) -> bool:
    """Return whether a password, such as `running`, is a word that any response may have.

    Masking such a word would garble states and metrics. The lines of the definition that contain
    it are masked in its place.
    """
    sources = Path(holdfast.__file__).parent.rglob("*.py")
    return value.isalpha() and any(value.encode() in file.read_bytes() for file in sources)


def _lines_in(document: object) -> Iterator[str]:
    """Yield each line of the texts in a definition."""
    if isinstance(document, str):
        yield from (line.strip() for line in document.splitlines())
    elif isinstance(document, dict | list):
        for each in document.values() if isinstance(document, dict) else document:
            yield from _lines_in(each)


def _public_names(specs: Iterable[ServiceSpec]) -> Iterator[str]:
    """Yield the names that programs read from responses.

    A password such as `postgres` is not masked by its value. That would break those programs, and
    the gaps would give the password away.
    """
    for spec in specs:
        yield from (spec.name, spec.user, spec.role, spec.principal)
        yield from (plan.name for plan in spec.plans)
        yield from (endpoint.name for endpoint in spec.endpoints)
        for pod in spec.pods:
            yield from (pod.type, pod.image or "")
            for task in pod.tasks:
                yield from (task.name, *(port.name for port in pod.resources(task).ports))
