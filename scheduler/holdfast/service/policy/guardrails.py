"""Where the data of one service may go. The admission, the core and the reports all ask here."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from functools import cached_property

from holdfast.service.model import ServiceSpec
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.model import NO_POLICY, DataClass, Limits, SitePolicy

NO_CLASS = DataClass("")


@dataclass(frozen=True)  # without slots, because of its cached properties
class Guardrails:
    """The `policy` for the `service`, whose svc.yml has `named` as its `data-class`.

    Each question returns the breach, or None if the policy allows it. While the class is
    `unknown`, it allows no new place for data.
    """

    policy: SitePolicy = NO_POLICY
    service: str = ""
    named: str = ""

    @classmethod
    def of(cls, spec: ServiceSpec, policy: SitePolicy) -> Guardrails:
        return cls(policy, spec.name, spec.data_class)

    @cached_property
    def class_name(self) -> str:
        """Empty if the service has no class."""
        return self.policy.class_name(self.service, self.named)

    @cached_property
    def rules(self) -> DataClass:
        """Those of its class; none if that is unknown."""
        return self.policy.classes.get(self.class_name, NO_CLASS)

    @cached_property
    def applies(self) -> bool:
        """Whether any rule on data may apply."""
        return bool(self.class_name or self.policy.lost)

    @cached_property
    def limits(self) -> Limits:
        return self.policy.limits_of(self.service)

    @cached_property
    def unknown(self) -> Breach | None:
        """Why the rules for its data are not known."""
        name, classes = self.class_name, self.policy.classes
        if self.policy.lost:
            text = "no policy can be read, so the rules for the data are unknown. Mend its file"
        elif not name or name in classes:
            return None
        elif classes:
            text = (
                f"the policy has no class {name}, only {', '.join(classes)}. Name one of those, or"
                " add it to the file of --policy"
            )
        else:
            text = f"the scheduler knows no class {name}. Give it a policy that has it: --policy"
        return Breach(Rule.DATA_CLASS, text, ("data-class",), what=name)

    def region(self, region: str | None) -> Breach | None:
        """May an agent of that region have the data? One without a region may be anywhere."""
        allowed = self.rules.regions
        if self.unknown or allowed is None or region in allowed:
            return self.unknown
        there = f"is in region {region}" if region else "has no region"
        text = f"the agent {there}, but data of class {self.class_name} stays in {_any(allowed)}"
        return Breach(Rule.REGIONS, text)

    def home(self, region: str | None) -> str | None:
        """Return the region for pods that name none. Those of the class replace a forbidden one."""
        return region if self.rules.regions is None or region in self.rules.regions else None

    def repository(self, name: str) -> Breach | None:
        """May backups and copies of the records go there?"""
        return self._store(Rule.REPOSITORIES, "repository", name, self.rules.repositories)

    def storage_class(self, name: str) -> Breach | None:
        """May replicated volumes be created there?"""
        return self._store(Rule.STORAGE_CLASSES, "storage class", name, self.rules.storage_classes)

    def volume_driver(self, name: str) -> Breach | None:
        """May external volumes of that driver or CSI plugin be mounted?"""
        return self._store(Rule.VOLUME_DRIVERS, "volume driver", name, self.rules.volume_drivers)

    def _store(
        self, rule: Rule, kind: str, name: str, allowed: tuple[str, ...] | None
    ) -> Breach | None:
        if self.unknown or allowed is None or name in allowed:
            return self.unknown
        only = f"only {_any(allowed)}" if allowed else f"none until it lists one in `{rule}`"
        text = f"data of class {self.class_name} may not go to {kind} {name}: the policy allows"
        return Breach(rule, f"{text} {only}", what=name)

    def reads(self, data: str, source: str, evidence: Collection[str]) -> Breach | None:
        """May the service read `data`, which comes from the service `source`?

        Every restore, clone and tool folder is judged here. `evidence` has the class of each thing
        that shows one, such as a backup; "" shows that the source had no class. Without any
        evidence the read is refused. `services` in the policy overrules the evidence.
        """
        if assigned := self.policy.assigned(source):
            return self.takes(data, [assigned])
        if not evidence:
            text = (
                f"nothing shows the class of {data}. Make a backup of {source} to that repository"
                f" first, or list {source} under `services` of its class in the policy"
            )
            return Breach(Rule.DATA_CLASS, text, ("data-class",))
        return self.takes(data, set(filter(None, evidence)) or {self.policy.default_class})

    def takes(self, data: str, classes: Iterable[str]) -> Breach | None:
        """May the service get `data` that has all these `classes`? Only if its own has all their
        rules. "" is no class."""
        for name in sorted(set(classes) - {"", self.class_name}):
            if self.unknown:
                return self.unknown
            if name not in self.policy.classes:
                why = "which the policy lacks. Its operator can add that class"
            elif weaker := [str(each) for each in weaker_in(self.rules, self.policy.classes[name])]:
                own = f"class {self.class_name}" if self.class_name else "a service without a class"
                why = f"and {own} is weaker in {', '.join(weaker)}. Write `data-class: {name}`"
            else:
                continue
            return Breach(Rule.DATA_CLASS, f"{data} has the class {name}, {why}", ("data-class",))
        return None

    @cached_property
    def readable(self) -> tuple[str, ...] | None:
        """The classes that backups in the service's own folders may have; None for any."""
        if self.policy.assigned(self.service):
            return None
        return tuple(name for name in self.policy.classes if self.takes("", [name]) is None)


def weaker_in(new: DataClass, old: DataClass) -> Iterator[Rule]:
    """Yield the rules in which `new` allows something that `old` forbids."""
    lists = {
        Rule.REGIONS: (new.regions, old.regions),
        Rule.REPOSITORIES: (new.repositories, old.repositories),
        Rule.STORAGE_CLASSES: (new.storage_classes, old.storage_classes),
        Rule.VOLUME_DRIVERS: (new.volume_drivers, old.volume_drivers),
    }
    for rule, (allows, allowed) in lists.items():
        if allowed is not None and (allows is None or not set(allows) <= set(allowed)):
            yield rule
    least = {
        Rule.ENCRYPTION_AT_REST: (new.encryption_at_rest, old.encryption_at_rest),
        Rule.ENCRYPTION_IN_TRANSIT: (new.encryption_in_transit, old.encryption_in_transit),
        Rule.MIN_COPIES: (new.min_copies, old.min_copies),
        Rule.MIN_ZONES: (new.min_zones, old.min_zones),
    }
    yield from (rule for rule, (asks, asked) in least.items() if asks < asked)
    if old.max_backup_age and not 0 < new.max_backup_age <= old.max_backup_age:
        yield Rule.MAX_BACKUP_AGE


def _any(names: tuple[str, ...]) -> str:
    *first, last = names
    return f"{', '.join(first)} or {last}" if first else last
