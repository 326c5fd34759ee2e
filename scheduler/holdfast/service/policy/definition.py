"""Finds the guardrails that a definition breaks, whether or not it runs."""

from collections.abc import Iterator
from dataclasses import replace
from functools import lru_cache
from itertools import accumulate, pairwise, takewhile
from math import inf

from holdfast.service.external_volumes import external_volume_name
from holdfast.service.model import AccessMode, Goal, Operator, PodSpec, ServiceSpec
from holdfast.service.patterns import PatternError, matches
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.policy.hosts import image_host, is_allowed, uri_host
from holdfast.service.policy.limits import Taken, over_limits
from holdfast.service.policy.model import SitePolicy
from holdfast.service.schedule import next_time

_YEAR = 366 * 86400
_SAMPLES = 400
_USE_OWN = "Holdfast encrypts only local and replicated volumes: use one with `encryption: true`"


def breaches(spec: ServiceSpec, policy: SitePolicy, taken: Taken | None = None) -> list[Breach]:
    """Return all breaches of the definition, each with its path in svc.yml."""
    rails = Guardrails.of(spec, policy)
    found = [rails.unknown] if rails.unknown else []
    for pod in spec.pods:
        found += of_stores(rails, pod)
        found += of_backups(rails, pod)
        found += in_transit(rails, pod)
        found += _of_placement(rails, pod)
        found += _of_hosts(policy, pod)
    return [*found, *over_limits(rails, spec, taken)]


def of_stores(rails: Guardrails, pod: PodSpec) -> Iterator[Breach]:
    """Yield why the pod may not keep data as it asks to, on whichever agent."""
    if not rails.applies:
        return
    at, count = ("pods", pod.type), (pod.count,)
    storages = {each.path: f"{each.path} {each.storage}" for each in pod.replicated_volumes}
    for volume in pod.replicated_volumes:
        if breach := rails.storage_class(volume.storage):
            yield replace(breach, path=at, pod=pod.type, what=storages[volume.path], amount=count)
    plain = [
        (f"volume {path}", storages.get(path, path), "Add `encryption: true` to it")
        for path, its in pod.encryptions.items()
        if its is None
    ]
    for external in pod.external_volumes:
        name = external_volume_name(rails.service, pod.type, 0, external)
        place = repr((external.driver_name, name, sorted(external.driver_options.items())))
        if breach := rails.volume_driver(external.driver_name):
            key, amount = (*at, "external-volumes", external.name), (*count, _writes(external.mode))
            yield replace(breach, path=key, pod=pod.type, what=place, amount=amount)
        if _writes(external.mode):
            plain.append((f"the external volume {external.name}", place, _USE_OWN))
    for host in (each for each in pod.host_volumes if _writes(each.mode)):
        plain.append((f"the host volume {host.name}", host.host_path, _USE_OWN))
    for label, place, remedy in plain if rails.rules.encryption_at_rest else ():
        text = f"class {rails.class_name} requires encryption at rest, which {label} lacks"
        yield Breach(Rule.ENCRYPTION_AT_REST, f"{text}. {remedy}", at, pod.type, place, count)


def _writes(mode: AccessMode | None) -> bool:
    return mode is not AccessMode.RO


def of_backups(rails: Guardrails, pod: PodSpec) -> Iterator[Breach]:
    """Yield the backups that go to a forbidden repository, or are too rare."""
    backups = [task.backup for task in pod.tasks if task.backup is not None]
    for backup in backups:
        if breach := rails.repository(backup.repository):
            path = ("backups", backup.name, "to")
            yield replace(breach, path=path, pod=pod.type, amount=(pod.count,))
    for folder in pod.tool_folders:  # the credentials of another service's folder can write, too
        # A definition shows only what the policy says of the source. See also `forbidden_folder`.
        source = folder.service
        read = rails.reads(f"the data of {source}", source, [""]) if source else None
        if breach := rails.repository(folder.repository) or read:
            at = ("pods", pod.type, "tool-folders", folder.variable)
            yield replace(breach, path=at, pod=pod.type, amount=(pod.count,))
    age = rails.rules.max_backup_age
    if not age or not pod.volume_paths:
        return
    gap = min((_longest_gap(each.schedule) for each in backups if each.schedule), default=inf)
    if gap > age:
        text = (
            f"class {rails.class_name} requires a backup of {pod.type} that is at most"
            f" {hours(age)} old. Give it one under `backups`, with a `schedule` that is that"
            " frequent"
        )
        amount = (gap, not backups, pod.count, len(pod.volume_paths))
        yield Breach(Rule.MAX_BACKUP_AGE, text, ("pods", pod.type), pod.type, amount=amount)


def hours(seconds: int) -> str:
    """Return a duration as the policy would have it."""
    size, unit = next(each for each in ((3600, "h"), (60, "m"), (1, "s")) if seconds % each[0] == 0)
    return f"{seconds // size}{unit}"


@lru_cache(maxsize=1000)
def _longest_gap(schedule: str) -> float:
    """Look at the first runs, and at times all over a year. The age of real backups is watched."""
    first = next_time(schedule, 0.0)
    runs = accumulate(range(_SAMPLES), lambda at, _: next_time(schedule, at), initial=first)
    times = (float(at) for at in range(0, _YEAR, _YEAR // _SAMPLES))
    pairs = takewhile(lambda pair: pair[0] < first + 4 * _YEAR, pairwise(runs))
    gaps = (later - earlier for earlier, later in pairs)
    return max(*gaps, *(next_time(schedule, at) - at for at in times))


def in_transit(rails: Guardrails, pod: PodSpec) -> Iterator[Breach]:
    """Yield the ports without a certificate. Whether a server uses one is up to its settings."""
    for task in pod.tasks if rails.rules.encryption_in_transit else ():
        is_plain = task.goal is Goal.RUNNING and not task.transport_encryption
        for port in pod.resources(task).ports if is_plain else ():
            text = (
                f"class {rails.class_name} requires encryption in transit, but task {task.name} has"
                f" the port {port.name} and no certificate. Give it `transport-encryption`"
            )
            path = ("pods", pod.type, "tasks", task.name)
            yield Breach(Rule.ENCRYPTION_IN_TRANSIT, text, path, pod.type, port.name, (pod.count,))


def _of_placement(rails: Guardrails, pod: PodSpec) -> Iterator[Breach]:
    rules, at = rails.rules, ("pods", pod.type)
    if rules.regions is not None and not any(_may_run_in(pod, each) for each in rules.regions):
        text = (
            f"data of class {rails.class_name} stays in {', '.join(rules.regions)}, which the"
            " rules on @region exclude. Change them"
        )
        asked = repr([each for each in pod.placement if each.field == "@region"])
        yield Breach(Rule.REGIONS, text, (*at, "placement"), pod.type, asked, (pod.count,))
    least = (
        (Rule.MIN_COPIES, rules.min_copies, "copies"),
        (Rule.MIN_ZONES, rules.min_zones, "zones"),
    )
    for rule, number, what in least if pod.volumes else ():
        if 0 < pod.count < number:
            text = (
                f"class {rails.class_name} requires {number} {what}, but {pod.type} has"
                f" `count: {pod.count}`. Raise it"
            )
            amount = (number - pod.count, len(pod.volumes))
            yield Breach(rule, text, (*at, "count"), pod.type, amount=amount)


def _may_run_in(pod: PodSpec, region: str) -> bool:
    for rule in (each for each in pod.placement if each.field == "@region" and each.parameter):
        if rule.operator in (Operator.LIKE, Operator.UNLIKE):
            try:
                fits = matches(rule.parameter, region)
            except PatternError:  # stored by a release that took more; it places nothing
                return False
        elif rule.operator in (Operator.IS, Operator.CLUSTER, Operator.IS_NOT):
            fits = rule.parameter == region
        else:
            continue
        if fits == (rule.operator in (Operator.UNLIKE, Operator.IS_NOT)):
            return False
    return True


def _of_hosts(policy: SitePolicy, pod: PodSpec) -> Iterator[Breach]:
    hosts = policy.hosts

    def refused(rule: Rule, key: str, what: str, host: str, allowed: tuple[str, ...]) -> Breach:
        only = f"only {', '.join(allowed)}" if allowed else "no host"
        text = f"`{key}` of {pod.type} has {host}, but the policy allows {only}"
        return Breach(rule, text, ("pods", pod.type, key), pod.type, what, (pod.count,))

    if hosts.images is not None and pod.image is not None:
        host = image_host(pod.image, policy.images.default_registry)
        if not is_allowed(host, hosts.images):
            yield refused(Rule.IMAGE_HOSTS, "image", pod.image, host, hosts.images)
    if hosts.uris is not None:
        for uri in (*pod.uris, *(each for known in pod.downloads for each in known.mirrors)):
            source, scheme = uri_host(uri), uri.partition(":")[0]
            if source is not None and not is_allowed(source, hosts.uris, scheme):
                yield refused(Rule.URI_HOSTS, "uris", uri, source, hosts.uris)
