"""A service with an image, whose tags move in the registry.

PINNED: each definition and launch names a checked digest that the operator has asked for.
CHECKED: no instance is stopped to start with an image that could not be checked.
"""

import random
from dataclasses import replace

from holdfast.mesos.messages import TaskState
from holdfast.service.encode import from_json
from holdfast.service.image_pins import UNCHECKED, CheckedImages, without_pins
from holdfast.service.model import ImagePin
from holdfast_executor.contract.launch import TaskLaunch
from tests.simulation.agent import ABLE
from tests.simulation.faults import Fault
from tests.simulation.judge import Judge
from tests.simulation.part import Part
from tests.simulation.scheduler import Scheduler

APP = "registry.invalid/app"
UNSEEN = f"{APP}@sha256:{'f' * 64}"
"""No check has seen this image. Its digest in svc.yml satisfies every policy here."""
WITH_IMAGES = replace(
    ABLE,
    isolation=ABLE.isolation | {"docker/runtime", "volume/sandbox_path"},
    image_providers=frozenset({"docker"}),
)


def _with_image(spec, tag, pin):
    pods = (replace(pod, image=f"{APP}:{tag}", pin=pin) for pod in spec.pods)
    return replace(spec, pods=tuple(pods))


def tag_moves(world, pick):
    world.images.pushed += 1


def pull(world, pick):
    """`update start --pull`, or an update to another tag."""
    if world.newest.alive:
        world.order_update(world.images.checked(world.target, str(pick % 3)))


def unchecked_image(world, pick):
    """The policy has got its section `images` since the API has looked at this definition."""
    if world.newest.alive and world.guardrails.rules.regions:
        world.order_update(_with_image(world.target, "unchecked", None))


def registry_away(world, pick):
    """An update is accepted while the registry does not answer. The operator repeats it later."""

    def repeat():
        if world.target.pods[0].image == UNSEEN:
            pull(world, pick)
            world.clock.after(10.0, repeat)

    if world.newest.alive:
        world.images.asked_for.add(UNSEEN)
        pods = (replace(pod, image=UNSEEN, pin=UNCHECKED) for pod in world.target.pods)
        world.order_update(replace(world.target, pods=tuple(pods)))
        world.clock.after(25.0, repeat)


def other_svc_yml(world, pick):
    """A scheduler starts with a svc.yml in which something else has changed."""
    if world.newest.alive and world.target.pods[0].image == world.file.pods[0].image:
        world.update_to(world.updated(world.target, world._updates + 1, pick))


_FAULTS = (tag_moves, pull, unchecked_image, registry_away, other_svc_yml)
OF_IMAGES = {each.__name__: each for each in _FAULTS}


class PinJudge(Judge):
    def killing(self, task_id):
        tasks = (task for pod in self.plans.pods.values() for task in pod.tasks)
        runs = any(task.id == task_id and task.state is TaskState.RUNNING for task in tasks)
        if runs and self.world.target.pods[0].image == UNSEEN:
            self.world.images.stopped_for_unseen.add(task_id)
        super().killing(task_id)

    def launched(self, info, agent):
        name = TaskLaunch.decode(info["data"]).container["mesos"]["image"]["docker"]["name"]
        if name not in self.world.images.asked_for:
            self.violate("PINNED", f"{info['task_id']['value']} runs {name}")
        images = self.world.images
        former = images.last_launch.get(info["name"])
        if name == UNSEEN and former in images.stopped_for_unseen and not images.unseen_ran:
            self.violate("CHECKED", f"{former} was stopped for {name}, which is not checked")
        images.last_launch[info["name"]] = info["task_id"]["value"]
        images.unseen_ran |= name == UNSEEN
        super().launched(info, agent)


class PinningScheduler(Scheduler):
    def __init__(self, world, name, start):
        """svc.yml has no digest, and a start finds the one that the tag names now."""
        pods, latest = start.definition.pods, world.images.pin
        pins = {pod.type: latest if world.records.raw else pod.pin for pod in pods}
        file = without_pins(start.definition)
        world._own = replace(start, definition=file, images=CheckedImages(pins))
        super().__init__(world, name, world._own)


class Images(Part):
    """`pushed` counts the images in the registry. Each tag names the last one."""

    name = "images"
    faults = OF_IMAGES
    judge_layer, scheduler_layer = PinJudge, PinningScheduler
    is_punctual = True

    def __init__(self):
        self.pushed, self.asked_for = 1, set()
        self.last_launch, self.stopped_for_unseen, self.unseen_ran = {}, set(), False

    def equip(self, agent):
        agent.features = WITH_IMAGES

    @property
    def pin(self):
        return ImagePin(f"sha256:{self.pushed:064x}")

    def checked(self, spec, tag):
        """Return the definition as the API hands it on after it has asked the registry."""
        self.asked_for.add(f"{APP}@{self.pin.digest}")
        return _with_image(spec, tag, self.pin)

    def storing(self, writes):
        for path, data in writes:
            pods = from_json(data).pods if data and path.startswith("configs/") else ()
            for name in {pod.image_reference for pod in pods} - self.asked_for:
                self.judge.violate("PINNED", f"a definition with {name} is accepted")


def plan(seed):
    chance = random.Random(f"images {seed}")
    kinds = chance.choices(
        (*OF_IMAGES, "tag_moves", "task_crash", "kill"), k=chance.choice((4, 12))
    )
    times = sorted(chance.sample(range(20, 1000, 40), len(kinds)))
    return [
        Fault(float(at), k, chance.randrange(10_000)) for at, k in zip(times, kinds, strict=True)
    ]
