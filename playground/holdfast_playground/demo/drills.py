"""Has `holdfast drill` cause the demo's failures, and judge the writes."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from holdfast_playground.demo.checks import NotYet, require, until
from holdfast_playground.demo.stage import Stage

Run = dict[str, Any]

SHORTEST_GAP: Final = 0.5
"""A report has no shorter pause between two writes."""


def run(stage: Stage, name: str, instance: str | None = None) -> None:
    """Run a drill as soon as it may. Raises CheckFailed unless it passes."""
    words = ["drill", "run", name, *(["--instance", instance] if instance else [])]
    words += _confirmation(stage)
    stage.narrator.say(f"holdfast {' '.join(words)}")
    report = json.loads(stage.scheduler.holdfast(*words, "--count=1", "--json"))
    _judge(stage, report["runs"][-1], instance)


@contextmanager
def watched(stage: Stage, title: str) -> Iterator[None]:
    """Run a step that is no drill while the service's probe writes."""
    with stage.narrator.step(title):
        words = ["drill", "run", "watch", *_confirmation(stage), "--detach"]
        stage.narrator.say(f"holdfast {' '.join(words)}")
        stage.scheduler.holdfast(*words)
        until(lambda: _in_phase(stage, "fault"), "the probe writes", 60)
        yield
        stage.scheduler.holdfast("drill", "stop")
        _judge(stage, until(lambda: _in_phase(stage, "ended"), "the probe reads back", 180))


def writes_go_on(stage: Stage, more: int, seconds: float) -> None:
    """Wait until the probe of `watched` has had that many more writes acknowledged."""
    goal = _last(stage)["figures"]["acknowledged"] + more

    def look() -> None:
        if (missing := goal - _last(stage)["figures"]["acknowledged"]) > 0:
            raise NotYet(f"{missing} of {more} are missing")

    until(look, "writes continue", seconds)


def _confirmation(stage: Stage) -> list[str]:
    return ["--confirm", stage.scheduler.get("/v1/pod/status")["service"]]


def _last(stage: Stage) -> Run:
    last: Run = stage.scheduler.get("/v1/drills/runs")["runs"][-1]
    return last


def _in_phase(stage: Stage, phase: str) -> Run:
    last = _last(stage)
    if last["phase"] != phase:
        raise NotYet(f"the drill is in the phase {last['phase']}. {last['message']}".strip())
    return last


def _judge(stage: Stage, run: Run, member: str | None = None) -> None:
    found = f"{run['result']}: {run['message']}"
    require(run["result"] == "passed", f"the drill {run['drill']} passes", found, member)
    gap, narrator = max(run["figures"]["longest_gap"], SHORTEST_GAP), stage.narrator
    stage.figures.append(figures := {**run["figures"], "longest_gap": gap})
    if figures["told"] is not None:
        narrator.verified(
            f"Holdfast noticed it after {figures['noticed']:.1f} s, and a notification arrived"
            f" after {figures['told']:.1f} s"
        )
    narrator.verified(
        f"all {figures['acknowledged']:,} acknowledged writes were read back; they paused for"
        f" {gap:.1f} s at most"
    )
