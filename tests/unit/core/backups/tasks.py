"""Ends the task of a backup with the message that an executor sends."""

from holdfast.mesos.messages import TaskState


def end_with(world, task, code, words):
    end_as(
        world,
        task,
        TaskState.FAILED if code else TaskState.FINISHED,
        f"exit code {int(code)}: {words}",
    )


def end_as(world, task, state, message):
    agent, running = world._find(task)
    task_id = running.info["task_id"]["value"]
    del agent.tasks[task_id]
    world._status(agent, task_id, state, message=message)
