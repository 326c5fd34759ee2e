"""Settings for the automatic replacement of failed pod instances."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ReplacementPolicy:
    """When a failed pod instance is replaced automatically.

    `timeout`: seconds that it must be down. `delay`: minimum seconds between two replacements in
    the service. `per_hour`: maximum number of replacements in an hour.
    """

    timeout: int = 1200
    delay: int = 600
    per_hour: int = 2


@dataclass(frozen=True, slots=True)
class DisasterSpec:
    """How many losses within `window` seconds stop automatic replacement.

    More than `pods_percent` of the service's instances (and at least two), or `agents` agents.
    """

    pods_percent: int = 33
    agents: int = 3
    window: int = 600


USUAL_DISASTER = DisasterSpec()
