"""Finds names that two services of a framework would share, although their own names differ."""

from holdfast.service.external_volumes import external_volume_name
from holdfast.service.model import ServiceSpec
from holdfast.service.task_env import Domains, service_domain

_ANY = Domains(tasks="*", vips="*")


def derived_names(spec: ServiceSpec) -> set[str]:
    """Return the names that are made of the service's name, each with its kind.

    Two names with different DNS domains also differ in certificates, and in folders of secrets and
    backups, even where upper and lower case are the same.
    """
    names = {f"the DNS domain {service_domain(spec, _ANY).lower()}"}
    flat = spec.name.replace("/", "")
    for pod in spec.pods:
        names |= {
            f"the DNS name {f'{port.vip.prefix}.{flat}'.lower()}.{_ANY.vips}"
            for task in pod.tasks
            for port in pod.resources(task).ports
            if port.vip
        }
        names |= {
            f"the external volume {external_volume_name(spec.name, pod.type, 0, volume)}"
            f" of the driver {volume.driver_name}"
            for volume in pod.external_volumes
            if not volume.volume_name  # who names a volume may want to share it
        }
    plans = (spec.deploy, *spec.plans)
    return names | {f"the metric plan_status.{spec.name}.{plan.name}" for plan in plans}
