"""Makes conditions of images that lack the evidence which the policy asks for, or a volume."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.conditions.codes import Code
from holdfast.core.conditions.condition import About, Condition, Subject, condition
from holdfast.core.conditions.data import affecting
from holdfast.core.view import View
from holdfast.service.image_volumes import why_lost
from holdfast.service.policy.checks import Check
from holdfast.service.policy.images import image_faults


def of_images(view: View, since: float) -> Iterator[Condition]:
    """Yield one for each rule. The target counts: an update brings its digests to all instances."""
    rules = view.guardrails.policy.images
    first: dict[Check, str] = {}
    for pod in view.service.pods:
        for rule, text in image_faults(pod, rules):
            first.setdefault(rule, text)
    for rule, text in first.items():
        subject = Subject(About.GUARDRAIL, rule)
        yield condition(Code.GUARDRAIL_BROKEN, subject, since, text, "holdfast compliance")


def of_image_volumes(view: View) -> Iterator[Condition]:
    """Yield one for each pod type with a running task whose image has an uncovered `VOLUME`.

    Image and mounts count as they were launched. A new `scratch` counts at once.
    """
    for spec in (spec for spec in view.service.pods if spec.image):
        pods = filter(None, (view.pods.get(f"{spec.type}-{index}") for index in range(spec.count)))
        running = [(pod, task) for pod in pods for task in pod.tasks if task.running]
        launched = {task.config_id: view.launched_as(pod, task) for pod, task in running}
        why = {id_: why_lost(replace(its, scratch=spec.scratch)) for id_, its in launched.items()}
        if losing := {pod.name: task for pod, task in running if why[task.config_id]}:
            first = min(losing.values(), key=lambda task: task.launched)
            code, subject = Code.DATA_OUTSIDE_VOLUME, Subject(About.POD, spec.type)
            text = why[first.config_id]
            yield affecting(view, code, subject, first.launched, text, "", instances=losing)
