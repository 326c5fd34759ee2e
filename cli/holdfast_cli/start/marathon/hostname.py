"""Chooses the `hostname` of a pod, so that its server sees a name like the one under Marathon.

Docker gives a container the name of its option `hostname`. Without it, the container has the
agent's name in the host's network, and else its own id, as under Mesos' containerizer. Marathon
itself sets no name.
"""

from holdfast.service.hostnames import usual_hostname, why_no_hostname
from holdfast_cli.start.marathon.draft import Pod
from holdfast_cli.start.marathon.fields import Fields


def read_hostname(pod: Pod, parameter: Fields, name: str) -> None:
    """Take Docker's option, which gives all instances the same name. An empty one is ignored."""
    if not name:
        return
    if why := why_no_hostname(name):
        parameter.error("value", f"{why}. The server may need this name to find its data")
        return
    pod.keys["hostname"] = [name] * pod.count if pod.count > 1 else name
    if pod.count > 1:
        parameter.note("", f"all instances keep the name {name}; add a name for each new instance")


def name_instances(pod: Pod, pod_type: str) -> None:
    """Name the instances after the pod if their containers did not have their agents' names."""
    has_network = pod.keys.get("networks") or pod.docker_network not in ("", "host")
    if pod.image and has_network and not pod.shares_uts:
        pod.keys.setdefault("hostname", usual_hostname(pod_type))
