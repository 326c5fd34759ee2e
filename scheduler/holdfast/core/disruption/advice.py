"""Words the advice to replace an instance, so that it says what the command needs."""

from holdfast.service.model import ServiceSpec


def replace_command(name: str, is_checked: bool) -> str:
    """Return the command that replaces an instance. A disruption check is asked also about one that
    is down, and may say no for that very reason."""
    command = f"`holdfast pod replace {name}`"
    return f"{command} (with --force if its disruption check refuses)" if is_checked else command


def has_check(service: ServiceSpec, pod_type: str) -> bool:
    """Return whether svc.yml gives the pod type a disruption check."""
    return any(spec.type == pod_type and spec.disruption_check for spec in service.pods)
