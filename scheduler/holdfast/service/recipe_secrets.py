"""Finds the secret values that a definition was made with."""

from collections.abc import Iterator, Mapping

from holdfast.service.model import ServiceSpec
from holdfast.service.recipe import Recipe
from holdfast.service.settings.section import declared_in
from holdfast.service.settings.values import values_of
from holdfast_executor.contract.masking import secret_values


def variables_of(yaml: str, environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables of a svc.yml, with the defaults of its settings."""
    values = values_of(declared_in(yaml).settings, environment)
    return {**environment, **{name: value.text for name, value in values.of.items()}}


def secrets_of(recipe: Recipe) -> Iterator[str]:
    """Yield the values that must not appear in any text."""
    yield from secret_settings(recipe.yaml, recipe.environment)
    yield from secrets_of_tasks(recipe.spec)


def secret_settings(yaml: str, environment: Mapping[str, str]) -> Iterator[str]:
    """Yield the values of the variables that a svc.yml uses as secrets."""
    variables = variables_of(yaml, environment)
    yield from (variables.get(name, "") for name in declared_in(yaml).secrets)


def secrets_of_tasks(spec: ServiceSpec) -> Iterator[str]:
    """Yield the values of the tasks' variables whose names look like secrets."""
    for task in (task for pod in spec.pods for task in pod.tasks):
        yield from secret_values(task.env)
