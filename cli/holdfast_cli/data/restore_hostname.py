"""Says before a restore that the data may meet another host name than it was written under."""

from collections.abc import Mapping
from typing import Any

from holdfast_executor.contract.hostname import RISK


def hostname_doubts(instance: Mapping[str, Any], manifest: Mapping[str, Any]) -> str:
    """Return sentences for the question before a restore; "" if the name stays."""
    had, gets = manifest.get("hostname"), instance.get("hostname")
    if had and gets and had != gets:
        return (
            f" The backup was made under the host name {had}, but {instance['name']} gets the name"
            f" {gets}. {RISK}."
        )
    if "hostname_warning" not in instance:
        return ""
    made = f" The backup was made under the host name {had}." if had else ""
    return f" The restore may choose another agent. {instance['hostname_warning']}.{made}"
