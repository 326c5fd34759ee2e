"""Places a job with Holdfast's scheduler, a real ZooKeeper and the played master."""

from benchmarks import workload
from benchmarks.cpu import wait_for_calm
from benchmarks.kubernetes.jobs import ZONES, Job, Placed
from benchmarks.rig import cpu_of
from benchmarks.scale.stage import stage


def place(job: Job, machines: int) -> Placed:
    """Time it from the first offer to the last launch, which is stored before it is sent."""
    with stage(machines, ZONES) as here:
        svc_yml = workload.write(here.folder / "svc.yml", machines, placement=job.placement)
        wait_for_calm()
        with here.scheduler(svc_yml) as scheduler:
            here.until(lambda tally: tally.subscribed, "it subscribed", scheduler)
            before = cpu_of(scheduler.process)
            tally = here.until(lambda each: each.launched >= machines, "all launches", scheduler)
            cpu = cpu_of(scheduler.process) - before
            here.until(lambda each: each.started >= machines, "all run", scheduler)
            hosts = here.play("places")[1]["hosts"]
    used = {hostname: count for hostname, count in hosts.items() if count}
    return Placed(tally.last_launch - tally.first_offer, cpu, used)
