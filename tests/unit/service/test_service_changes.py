"""Which updates of a running service are carried out."""

from dataclasses import replace

import pytest

from holdfast.service.changes import KEEP, executor_changed, pod_changed, refusals
from holdfast.service.failure_model import DisasterSpec, ReplacementPolicy
from holdfast.service.model import (
    UNLIMITED,
    AfterReplaceSpec,
    ConfigSpec,
    Constraint,
    DiscoverySpec,
    EncryptionType,
    ExternalVolumeSpec,
    Goal,
    HealthCheckSpec,
    HookSpec,
    HooksSpec,
    HostVolumeSpec,
    InstanceSteps,
    IpcMode,
    KillSignal,
    LimitsSpec,
    NetworkSpec,
    Operator,
    PhaseSpec,
    PlanSpec,
    PodSpec,
    PortRange,
    PortSpec,
    ReadinessCheckSpec,
    ResourceSetSpec,
    RLimitSpec,
    SeccompSpec,
    SecretSpec,
    ServiceSpec,
    Strategy,
    TaskSpec,
    TransportEncryptionSpec,
    VipSpec,
    VolumeKind,
    VolumeSpec,
)

TASK = TaskSpec(
    name="server",
    goal=Goal.RUNNING,
    cmd="run",
    cpus=1,
    memory_mb=256,
    ports=(PortSpec("web", 80),),
    volumes=(VolumeSpec("data", 100),),
)
POD = PodSpec("node", 3, (TASK,))
PLAN = PlanSpec("deploy", (PhaseSpec("node", "node"),))
SERVICE = ServiceSpec("data", "root", "p", "z:1", (POD,), PLAN)


def with_pod(**changes: object) -> ServiceSpec:
    return replace(SERVICE, pods=(replace(POD, **changes),))  # type: ignore[arg-type]


def with_task(also: bool = False, **changes: object) -> ServiceSpec:
    task = replace(TASK, **changes)  # type: ignore[arg-type]
    main = ResourceSetSpec("main", 1, 0, 256, TASK.ports, TASK.volumes)
    return with_pod(tasks=(task,), resource_sets=(main,) if also else ())


def paths(new: ServiceSpec) -> list[str]:
    return [problem.path for problem in refusals(SERVICE, new)]


CHECK = ReadinessCheckSpec("c", 1, 0, 1)
RESTARTING = [
    with_task(env={"A": "1"}),
    with_task(cmd="other"),
    with_task(configs=(ConfigSpec("c", "t", "d", "x"),)),
    with_task(health_check=HealthCheckSpec("c", 1, 1, 1, 0, 1)),
    with_task(readiness_check=CHECK),
    with_task(kill_grace_period=5),
    with_task(kill_signal=KillSignal.SIGINT),
    with_task(ports=(PortSpec("web", 80, "WEB", True),)),
    with_pod(uris=("http://x",)),
    with_pod(rlimits=(RLimitSpec("RLIMIT_AS", 1, 1),)),
    with_task(essential=False),
    with_task(labels={"a": "b"}),
    with_task(limits=LimitsSpec(cpus=UNLIMITED)),
    with_task(discovery=DiscoverySpec("db")),
    with_task(transport_encryption=(TransportEncryptionSpec("tls", EncryptionType.TLS),)),
    with_task(ipc_mode=IpcMode.PRIVATE),
    with_task(shm_size_mb=5),
    with_task(ports=(PortSpec("web", 80, vip=VipSpec("web", 1)),)),
    with_pod(image="busybox"),
    with_pod(hostnames=("db-{index}",)),
    with_pod(networks=(NetworkSpec("mesos-bridge"),)),
    with_pod(secrets=(SecretSpec("s", "a", "A"),)),
    with_pod(host_volumes=(HostVolumeSpec("h", "/a", "a"),)),
    with_pod(external_volumes=(ExternalVolumeSpec("e", "d", "e"),)),
    with_pod(share_pid_namespace=True),
    with_pod(seccomp=SeccompSpec(unconfined=True)),
    with_pod(ipc_mode=IpcMode.PRIVATE),
    with_pod(shm_size_mb=5),
    with_pod(shared_volumes=(VolumeSpec("new", 1),)),
    with_pod(tasks=(TASK, replace(TASK, name="more"))),
    with_pod(tasks=(replace(TASK, name="another"),)),
    with_task(volumes=(*TASK.volumes, VolumeSpec("new", 1))),
    with_task(volumes=(VolumeSpec("data", 200),)),
    with_task(cpus=2),
    with_task(gpus=1.0),
    with_task(memory_mb=1),
    with_task(ports=()),
    with_task(ports=(PortSpec("web", 81),)),
    with_task(ports=(PortSpec("web", 80, ranges=(PortRange(1, 2),)),)),
]
NOT_RESTARTING = [
    with_pod(allow_decommission=True),
    with_pod(max_unavailable=2),
    with_pod(min_serving_copies=2),
    with_pod(min_ready_secs=60),
    with_pod(shutdown_delay=5),
    with_pod(scratch=("/cache",)),
    with_pod(lost_majority="restore a backup"),
    with_pod(resource_sets=(ResourceSetSpec("used by none", cpus=1),)),
    with_pod(count=5),
    with_pod(count=2, allow_decommission=True),
    with_pod(placement=(Constraint("hostname", Operator.UNIQUE),)),
    with_pod(hooks=HooksSpec(create=HookSpec("x", 1))),
    with_pod(after_replace=(AfterReplaceSpec("node"),)),
    with_pod(replacement=ReplacementPolicy()),
    replace(SERVICE, disaster=DisasterSpec(agents=9)),
]


@pytest.mark.parametrize("new", [SERVICE, *RESTARTING, *NOT_RESTARTING])
def test_allowed_in_a_pod(new: ServiceSpec) -> None:
    assert refusals(SERVICE, new) == ()


@pytest.mark.parametrize("new", RESTARTING)
def test_changes_that_restart_instances(new: ServiceSpec) -> None:
    assert pod_changed(POD, new.pods[0])


@pytest.mark.parametrize(
    "new",
    [
        with_task(ipc_mode=IpcMode.PRIVATE),
        with_task(shm_size_mb=5),
        with_pod(networks=(NetworkSpec("mesos-bridge"),)),
        with_pod(host_volumes=(HostVolumeSpec("h", "/a", "a"),)),
        with_pod(external_volumes=(ExternalVolumeSpec("e", "d", "e"),)),
        with_pod(share_pid_namespace=True),
        with_pod(seccomp=SeccompSpec(unconfined=True)),
        with_pod(ipc_mode=IpcMode.PRIVATE),
        with_pod(shm_size_mb=5),
    ],
)
def test_changes_that_need_a_new_container(new: ServiceSpec) -> None:
    assert executor_changed(POD, new.pods[0])


@pytest.mark.parametrize("new", [SERVICE, *NOT_RESTARTING])
def test_changes_that_restart_nothing(new: ServiceSpec) -> None:
    assert not pod_changed(POD, new.pods[0])


def test_instances_that_leave_must_have_what_they_are_to_run_before() -> None:
    leave = PlanSpec(
        "decommission", (PhaseSpec("n", "node", steps=(InstanceSteps(None, (("drain",),)),)),)
    )
    drain = replace(TASK, name="drain", goal=Goal.FINISH)
    fewer = replace(with_pod(count=2, allow_decommission=True, tasks=(TASK, drain)), plans=(leave,))
    (problem,) = refusals(SERVICE, fewer)
    assert problem.path == "pods.node.count"
    assert "runs drain" in problem.message
    assert refusals(with_pod(tasks=(TASK, drain)), fewer) == ()


def test_allowed_in_the_service() -> None:
    more = replace(SERVICE, pods=(replace(POD, type="other"), POD), web_url="http://x")
    assert refusals(SERVICE, more) == ()
    backup = replace(PLAN, name="backup")
    assert refusals(SERVICE, replace(SERVICE, plans=(backup,))) == ()
    assert (
        refusals(SERVICE, replace(SERVICE, deploy=replace(PLAN, strategy=Strategy.PARALLEL))) == ()
    )


@pytest.mark.parametrize(
    ("new", "path", "message"),
    [
        (replace(SERVICE, user="nobody"), "scheduler.user", "from 'root' to 'nobody'"),
        (replace(SERVICE, principal="q"), "scheduler.principal", "from 'p' to 'q'"),
        (replace(SERVICE, pods=()), "pods.node", "deploy it with `allow-decommission: true`"),
        (
            with_pod(count=2),
            "pods.node.count",
            "2 instead of 3 instances",
        ),
        (
            with_pod(pre_reserved_role="slave_public"),
            "pods.node.pre-reserved-role",
            "from '*' to 'slave_public'",
        ),
        (
            with_pod(networks=(NetworkSpec("dcos"),)),
            "pods.node.networks",
            "from the agent's ports to its own",
        ),
        (
            with_task(resource_set="main", cpus=0, memory_mb=0, ports=(), volumes=(), also=True),
            "pods.node.tasks.server.resource-set",
            "from server-resource-set to main is not supported",
        ),
        (with_task(volumes=()), "pods.node.tasks.server.volumes", "from data 100 MB to none"),
        (
            with_task(volumes=(VolumeSpec("rows", 100),)),
            "pods.node.tasks.server.volumes",
            "from data 100 MB to none: the data",
        ),
    ],
)
def test_refused(new: ServiceSpec, path: str, message: str) -> None:
    (problem,) = refusals(SERVICE, new)
    assert problem.path == path
    assert message in problem.message
    assert problem.message.endswith(KEEP)


@pytest.mark.parametrize(
    "other",
    [
        VolumeSpec("data", 5000, VolumeKind.MOUNT),
        VolumeSpec("data", 100, VolumeKind.MOUNT, ("fast",)),
        VolumeSpec("data", 100, VolumeKind.PATH),
    ],
    ids=str,
)
def test_another_kind_of_disk_is_accepted_and_restarts_nothing(other: VolumeSpec) -> None:
    new = with_task(volumes=(other,))
    for before, after in ((SERVICE, new), (new, SERVICE)):
        assert refusals(before, after) == ()
        assert not pod_changed(before.pods[0], after.pods[0])
        assert not executor_changed(before.pods[0], after.pods[0])


def test_refused_together() -> None:
    renamed = replace(SERVICE, name="other")
    assert paths(renamed) == ["name", "role"]
    assert paths(with_pod(tasks=(replace(TASK, name="new", cpus=5),), count=1)) == [
        "pods.node.count",
    ]


def test_a_name_with_another_spelling_of_the_same_role_is_refused_too() -> None:
    assert paths(replace(SERVICE, name="/data")) == ["name"]


def test_giving_up_a_pod_is_allowed_by_its_last_definition() -> None:
    allowed = with_pod(allow_decommission=True)
    both = replace(allowed, pods=(*allowed.pods, replace(allowed.pods[0], type="other")))
    others = replace(allowed, pods=both.pods[1:])
    assert refusals(both, others) == refusals(allowed, both) == ()
    (problem,) = refusals(replace(both, pods=(*SERVICE.pods, *others.pods)), others)
    assert "`allow-decommission: true`" in problem.message
    (problem,) = refusals(allowed, others)
    assert "seems to be another service" in problem.message


def test_volumes_of_the_pod_are_kept_like_those_of_tasks() -> None:
    old = with_pod(shared_volumes=(VolumeSpec("data", 5), VolumeSpec("log", 5)))
    new = with_pod(shared_volumes=(VolumeSpec("data", 5), VolumeSpec("logs", 5)))
    assert [(p.path, p.message.partition(":")[0]) for p in refusals(old, new)] == [
        ("pods.node.volumes", "cannot change from log 5 MB to none"),
    ]


@pytest.mark.parametrize("kind", VolumeKind)
def test_a_smaller_size_changes_no_volume_and_restarts_nobody(kind: VolumeKind) -> None:
    old, new = (with_task(volumes=(VolumeSpec("data", size, kind),)) for size in (100, 99))
    assert refusals(old, new) == ()
    assert not pod_changed(old.pods[0], new.pods[0])
    assert not executor_changed(old.pods[0], new.pods[0])
    # A larger one does, but for a whole disk: that has the size that it has.
    assert pod_changed(new.pods[0], old.pods[0]) == (kind is not VolumeKind.MOUNT)


def test_a_resource_set_of_two_tasks_is_told_once() -> None:
    def sets(cpus: float, path: str) -> ServiceSpec:
        main = ResourceSetSpec("main", cpus, volumes=(VolumeSpec(path, 10),))
        tasks = (
            replace(TASK, cpus=0, memory_mb=0, ports=(), volumes=(), resource_set="main"),
            TaskSpec("init", Goal.ONCE, "init", 0, 0, resource_set="main"),
        )
        return with_pod(tasks=tasks, resource_sets=(main,))

    old, new = sets(1, "data"), sets(2, "rows")
    assert [problem.path for problem in refusals(old, new)] == [
        "pods.node.resource-sets.main.volumes"
    ]
    assert pod_changed(old.pods[0], new.pods[0])


def test_from_an_overlay_to_the_agents_ports() -> None:
    overlay = with_pod(networks=(NetworkSpec("dcos"),))
    (problem,) = refusals(overlay, with_pod(networks=(NetworkSpec("mesos-bridge"),)))
    assert problem.message.startswith("cannot change from its own ports to the agent's")
    assert refusals(overlay, with_pod(networks=(NetworkSpec("other"),))) == ()
