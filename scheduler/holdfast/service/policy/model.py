"""The operator's policy as plain data. Sizes are in MB, times in seconds."""

from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from datetime import date

from holdfast.service.policy.images import ImageRules
from holdfast.service.service_name import ANY_SERVICE


@dataclass(frozen=True, slots=True)
class DataClass:
    """The rules for one class of data. None allows all, an empty tuple nothing; 0 is no rule.

    Holdfast cannot see where a repository, a storage class or a volume driver keeps data. So the
    reader lets a class with `regions` use only those that it lists. `services` have this class,
    whatever their svc.yml says.
    """

    name: str
    regions: tuple[str, ...] | None = None
    encryption_at_rest: bool = False
    encryption_in_transit: bool = False
    repositories: tuple[str, ...] | None = None
    storage_classes: tuple[str, ...] | None = None
    volume_drivers: tuple[str, ...] | None = None
    min_copies: int = 0
    min_zones: int = 0
    max_backup_age: int = 0
    services: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Limits:
    """The most that all instances of one service may reserve together; None is no limit."""

    instances: int | None = None
    cpus: float | None = None
    memory_mb: int | None = None
    disk_mb: int | None = None


@dataclass(frozen=True, slots=True)
class Hosts:
    """The hosts that images and `uris` may come from; None allows all."""

    images: tuple[str, ...] | None = None
    uris: tuple[str, ...] | None = None


@dataclass(frozen=True, slots=True)
class Waiver:
    """Excuses the findings of a rule of compliance, up to the end of the day `until` in UTC. It
    lifts no guardrail. Without a `pod` it is for all pod types."""

    rule: str
    service: str
    reason: str
    until: date
    pod: str = ""

    def is_for(self, service: str) -> bool:
        return self.service in (ANY_SERVICE, service.strip("/"))

    def covers(self, rule: str, service: str, pod: str) -> bool:
        return self.rule == rule and self.is_for(service) and self.pod in ("", pod)


@dataclass(frozen=True, slots=True)
class SitePolicy:
    """The whole file, and the `sha256` of its text. Names of services have no slash at either
    end. A scheduler that had a policy and can read none has one that is `lost`: it allows nothing
    new."""

    classes: Mapping[str, DataClass] = field(default_factory=dict)
    default_class: str = ""
    limits: Mapping[str, Limits] = field(default_factory=dict)
    hosts: Hosts = Hosts()
    waivers: tuple[Waiver, ...] = ()
    images: ImageRules = field(default_factory=ImageRules)
    sha256: str = ""
    lost: bool = False

    def assigned(self, service: str) -> str:
        """Return the class that lists the service under `services`; "" if none does."""
        name = service.strip("/")
        return next((each.name for each in self.classes.values() if name in each.services), "")

    def class_name(self, service: str, named: str) -> str:
        """Return the class of a service whose svc.yml has `named`; "" if it has none."""
        return self.assigned(service) or named or self.default_class

    def limits_of(self, service: str) -> Limits:
        """Return the limits of a service: its own, and those of `*` for the other keys."""
        given = [self.limits.get(name, Limits()) for name in (ANY_SERVICE, service.strip("/"))]
        pairs = ((key.name, getattr(each, key.name)) for each in given for key in fields(each))
        return Limits(**{key: value for key, value in pairs if value is not None})


NO_POLICY = SitePolicy()
"""That of a scheduler without `--policy`. It has no class, so a service that names one waits."""
