"""Places instances with Holdfast's scheduler, a real ZooKeeper and the played master."""

from collections.abc import Mapping

from benchmarks import workload
from benchmarks.cpu import wait_for_calm
from benchmarks.scale.stage import stage


def place(machines: int) -> tuple[float, Mapping[str, int]]:
    """Return the seconds from the first offer to the last launch, and the instances by hostname.

    A launch is stored before it is sent. As on nodes without a kubelet, no task starts.
    """
    with stage(machines) as here:
        svc_yml = workload.write(here.folder / "svc.yml", machines, placement=workload.UNIQUE)
        here.play("allow", offers=False, starts=False)
        with here.scheduler(svc_yml) as scheduler:
            here.until(lambda tally: tally.subscribed, "it subscribed", scheduler)
            wait_for_calm()  # then all instances wait
            here.play("allow", offers=True, starts=False)
            tally = here.until(lambda each: each.launched >= machines, "all launches", scheduler)
            return tally.last_launch - tally.first_offer, here.play("places")[1]["hosts"]
