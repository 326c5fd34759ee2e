"""Places a job with Holdfast's scheduler, a real ZooKeeper and the played master."""

from benchmarks import workload
from benchmarks.cpu import wait_for_calm
from benchmarks.kubernetes.jobs import ZONES, Job, Placed
from benchmarks.rig import cpu_of
from benchmarks.scale.stage import stage


def place(job: Job, machines: int, starts: bool = False) -> Placed:
    """Time it from the first offer to the last launch, which is stored before it is sent.

    As on nodes without a kubelet no task starts, unless `starts`.
    """
    with stage(machines, ZONES) as here:
        svc_yml = workload.write(here.folder / "svc.yml", machines, placement=job.placement)
        here.play("allow", offers=False, starts=starts)
        with here.scheduler(svc_yml) as scheduler:
            here.until(lambda tally: tally.subscribed, "it subscribed", scheduler)
            wait_for_calm()  # then all instances wait
            before = cpu_of(scheduler.process)
            here.play("allow", offers=True, starts=starts)
            tally = here.until(lambda each: each.launched >= machines, "all launches", scheduler)
            cpu = cpu_of(scheduler.process) - before
            hosts = here.play("places")[1]["hosts"]
    used = {hostname: count for hostname, count in hosts.items() if count}
    return Placed(tally.last_launch - tally.first_offer, cpu, used)
