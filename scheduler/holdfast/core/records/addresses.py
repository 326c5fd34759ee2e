"""Builds the variables that hold the addresses of a service's pod instances.

Templates and URLs use these variables. For the instance `db-0` they are `DB_0_IP`, `DB_0_HOSTNAME`,
`DB_0_ZONE`, and `DB_0_PORT_SQL` for its port `sql`. For the pod type `db` they are `DB_COUNT` and
`DB_IPS`.
"""

from collections.abc import Mapping

from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Reservation
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.task_env import Domains, env_name, service_domain


def address_variables(
    service: ServiceSpec, pods: Mapping[str, Pod], domains: Domains
) -> dict[str, str]:
    """Return the variables of the service, of its pod types and of its instances, by name.

    `pods` has the records of the instances, by instance name. An instance without a reservation or
    without an IP address gets no variables.
    """
    variables = {"FRAMEWORK_NAME": service.name, "FRAMEWORK_HOST": service_domain(service, domains)}
    for spec in service.pods:
        type_prefix = env_name(spec.type)
        ips = []
        for index in range(spec.count):
            reservation, ip = reservation_and_address(pods, spec, index)
            if reservation is None or ip is None:
                continue
            ips.append(ip)
            prefix = f"{type_prefix}_{index}"
            variables[f"{prefix}_IP"] = ip
            variables[f"{prefix}_HOSTNAME"] = reservation.hostname
            if reservation.zone:
                variables[f"{prefix}_ZONE"] = reservation.zone
            for port in reservation.ports:
                variables[f"{prefix}_PORT_{env_name(port.name)}"] = str(port.number)
        variables[f"{type_prefix}_COUNT"] = str(spec.count)
        variables[f"{type_prefix}_IPS"] = ",".join(ips)
    return variables


def variables_of_instance(
    variables: Mapping[str, str], instance: str, prefix: str
) -> dict[str, str]:
    """Return the variables of one instance, with `prefix` in place of the instance's name.

    For the instance `db-0` and the prefix `PEER`, `DB_0_IP` becomes `PEER_IP`.
    """
    instance_prefix = f"{env_name(instance)}_"
    return {
        f"{prefix}_{name.removeprefix(instance_prefix)}": value
        for name, value in variables.items()
        if name.startswith(instance_prefix)
    }


def reservation_and_address(
    pods: Mapping[str, Pod], spec: PodSpec, index: int
) -> tuple[Reservation | None, str | None]:
    """Return the reservation and the IP address of an instance; two Nones if it has no reservation.

    An instance that uses its agent's ports has the agent's address. An instance in a container
    network has the address of its container, which is None while no task has one.
    """
    pod = pods.get(f"{spec.type}-{index}")
    if pod is None or pod.reservation is None:
        return None, None
    if spec.uses_host_ports:
        return pod.reservation, pod.reservation.ip
    container_ip = next((task.ip for task in pod.servers if task.ip and not task.dead), None)
    return pod.reservation, container_ip
