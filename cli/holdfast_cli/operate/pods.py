"""`holdfast pod` and `holdfast explain`: show and control pod instances."""

from collections.abc import Sequence
from typing import Any

import click

from holdfast_cli import confirmation
from holdfast_cli.client.connection import Connection, Query, Reply, reply_of
from holdfast_cli.display import causes, conditions, output, paging, watched
from holdfast_cli.display.output import Shown
from holdfast_cli.display.watch import Watched
from holdfast_cli.earlier_releases.names import has_exact_keys, pod_status
from holdfast_cli.errors import ManyServices
from holdfast_cli.operate import rolling_restart
from holdfast_cli.start.completion import completes_instance


@click.group()
def pod() -> None:
    """Show and control pod instances."""


@pod.command("list")
@click.option("--all", "every", is_flag=True, help="Include those that were never launched.")
@click.pass_obj
@output.reads
def list_pods(api: Connection, every: bool) -> Shown:
    """List the pod instances that were launched."""
    query = {"all": "true"} if every else None
    return api.get("pod", query=query), lambda names: click.echo("\n".join(names))


@pod.command("status")
@click.argument("pod", required=False, shell_complete=completes_instance)
@output.json_option
@click.option("--full", is_flag=True, help="With --json: also instances that were never launched.")
@click.pass_obj
@output.of_each_service
def show_pods(api: Connection, pod: str | None, as_json: bool, full: bool) -> None:
    """Show where each pod instance runs, the status of its tasks, and why it does not run.

    --json alone lists the launched instances, as dcos-commons does.
    """
    if full and not as_json:
        raise click.UsageError("--full is for --json")
    one = () if pod is None else (pod,)
    if as_json and not full:
        output.show_json(pod_status(api, *one))
        return
    reply = api.get("instances", *one)
    if as_json:
        output.show_json(reply)
    elif pod is not None:
        _show_one(reply.data)
    else:
        _show_all(reply.data)


def _show_all(body: dict[str, Any]) -> None:
    if body.get("uninstalling"):
        click.echo(
            f"{body['service']} is being uninstalled, or is gone."
            " `holdfast plan show deploy` shows how far it is."
        )
        return
    if "disaster" in body:
        click.echo(
            f"DISASTER: {body['disaster']}. Automatic replacement is off. Type `holdfast recover`"
        )
        click.echo()
    instances = [instance for group in body["pods"] for instance in group["instances"]]
    output.show_table(
        ("pod", "state", "tasks", "agent", "zone", "reason"),
        (
            (
                instance["name"],
                output.status(_state(instance)),
                ", ".join(_task(instance, task) for task in instance["tasks"]),
                instance["agent"] or "-",
                instance["zone"] or "-",
                "; ".join(filter(None, (causes.in_one_line(instance), instance.get("move")))),
            )
            for instance in instances
        ),
    )
    # One that is down and waits where it is has its reason in the table above.
    decided = [
        instance["decision"]
        for instance in instances
        if "decision" in instance
        and (instance["state"], instance["decision"]["choice"]) != ("down", "wait in place")
    ]
    if decided:
        click.echo()
        _show_decisions(decided)


def _show_decisions(decisions: list[dict[str, Any]]) -> None:
    """Show what the scheduler will do about failed instances, and when."""
    output.show_table(
        ("failed", "decision", "at", "reason"),
        (
            (
                each["pod"],
                each["choice"],
                output.moment(each["deadline"]) if "deadline" in each else "-",
                each["reason"],
            )
            for each in decisions
        ),
    )


def _state(instance: dict[str, Any]) -> str:
    """Return the state, or `finished`, `paused` or `stopped` where it is meant not to serve."""
    ended = all(task.get("status") == "FINISHED" for task in instance["tasks"])
    state: str = instance["state"]
    if state in ("starting", "down"):
        servers = [
            task
            for task in instance["tasks"]
            if task.get("status", "FINISHED") != "FINISHED"
            and not task["name"].startswith(f"{instance['name']}-backup-")
        ]
        if any(task["status"] == "PAUSED" for task in servers):
            return "paused"
        if servers and all("stopped" in task for task in servers):
            return "stopped"
    return "finished" if state == "running" and ended and instance["tasks"] else state


def _task(instance: dict[str, Any], task: dict[str, Any]) -> str:
    short = task["name"].removeprefix(f"{instance['name']}-")
    return f"{short} {_task_status(task)}"


def _task_status(task: dict[str, Any]) -> str:
    status: str = task.get("status", "not launched")
    if "stopped" in task and status in ("KILLED", "FAILED"):
        return "stopped"
    return f"{status}, not ready" if status == "RUNNING" and not task["ready"] else status


def _show_one(instance: dict[str, Any]) -> None:
    output.show_table(
        ("pod", "state", "agent", "zone", "reason"),
        [
            (
                instance["name"],
                output.status(_state(instance)),
                instance["agent"] or "-",
                instance["zone"] or "-",
                instance["reason"] or "",
            )
        ],
    )
    causes.show(instance)
    if "move" in instance:
        click.echo(f"\n{instance['move']}")
    click.echo()
    output.show_table(
        ("task", "status", "id", "message"),
        (
            (
                task["name"],
                output.status(_task_status(task)),
                task["id"] or "-",
                task.get("stopped") or task.get("message", ""),
            )
            for task in instance["tasks"]
        ),
    )
    if "decision" in instance:
        click.echo()
        _show_decisions([instance["decision"]])
    if instance["volumes"]:
        click.echo()
        more = ("storage",) if "storage" in instance["volumes"][0] else ()
        output.show_table(
            ("volume", "path", "size", *more),
            (
                (each["id"], each["path"], output.megabytes(each["size"]), *map(each.get, more))
                for each in instance["volumes"]
            ),
        )


@pod.command("info")
@click.argument("pod", shell_complete=completes_instance)
@click.pass_obj
@output.reads
def show_info(api: Connection, pod: str) -> Shown:
    """Print the last launch and status of each task of POD, as Mesos has them, in JSON."""
    return api.get("pod", pod, "info"), output.show_document


_force = click.option(
    "--force",
    is_flag=True,
    help="Ignore max-unavailable, the disruption check, and files outside the volumes.",
)


_stopped = click.option("--yes-stopped", hidden=True)


def _query(force: bool, empty: str | None = None, stopped: str | None = None) -> Query | None:
    given = {"force": "true" if force else None, "empty": empty, "stopped": stopped}
    return {key: value for key, value in given.items() if value} or None


def _named(pod: str, risk: str, old_option: str | None) -> str | None:
    """Return the instance if `--confirm POD:RISK` or the option `--yes-RISK POD` names it."""
    if old_option not in (None, pod):
        raise click.UsageError(
            f"--yes-{risk} names {old_option!r}, but the command is for {pod!r}; nothing was"
            " changed"
        )
    return pod if f"{pod}:{risk}" in confirmation.given() else old_option


def end_dry_run(api: Connection, pod: str, effect: str) -> None:
    """In a dry run, print the `effect` on the instance, and which of its peers are down."""
    if not confirmation.is_dry_run():
        return
    its = api.get("instances", pod).data
    lines = [f"{pod} is {_state(its)}, on agent {its['agent'] or '(none)'}. {effect}"]
    if "leader_warning" in its:
        lines.append(f"{its['leader_warning']}.")
    lines += (
        f"{each['name']} is {_state(each)}, which can count toward max-unavailable."
        for each in rolling_restart.instances_of(api, pod.rpartition("-")[0])
        if each["name"] != pod and each["state"] != watched.SERVES
    )
    confirmation.end_dry_run("\n".join(lines), *confirmation.given())


def ask_if_it_leads(api: Connection, pod: str, question: str) -> None:
    """In a terminal, end the command unless the operator agrees that a leader stops."""
    if confirmation.can_ask() and (warning := api.get("instances", pod).data.get("leader_warning")):
        confirmation.ask(f"{warning}.", question, pod)


def order(
    api: Connection,
    pod: str,
    action: str,
    query: Query | None = None,
    body: Sequence[str] | None = None,
) -> Reply:
    """Send a command for a pod instance.

    With `--json`, stderr gets the message for people. `dcos holdfast` leaves it out of the JSON,
    which then is that of dcos-commons.
    """
    reply = api.post("pod", pod, action, query={**(query or {}), "message": "true"}, body=body)
    if output.is_for_people():
        return reply
    click.echo(reply.data["message"], err=True)
    if not has_exact_keys():
        return reply
    return reply_of({key: value for key, value in reply.data.items() if key != "message"})


def _instance(api: Connection, pod: str, **_options: object) -> Watched:
    return watched.instance(api, pod)


def _restarted(api: Connection, pod: str, **_options: object) -> Watched:
    is_type = rolling_restart.is_type(api, pod)
    return watched.plan(api, rolling_restart.PLAN) if is_type else watched.instance(api, pod)


@pod.command("restart")
@click.argument("pod", shell_complete=completes_instance)
@confirmation.confirm_option(
    "POD: do not ask if it leads. POD:stopped: its unreachable tasks no longer write to its"
    " volumes. POD:accept: it continues with the other or older data that was found on its volumes."
)
@confirmation.dry_run_option
@_stopped
@_force
@click.pass_obj
@watched.orders(_restarted)
def restart_pod(api: Connection, pod: str, yes_stopped: str | None, force: bool) -> Reply:
    """Restart a pod instance, or all of a pod type, on the same agents and volumes.

    If POD is a pod type, the scheduler does a rolling restart, as in an update: within
    max-unavailable, and with the leader last. Ctrl-C does not stop it.
    """
    confirmation.check(also=[pod, f"{pod}:stopped", f"{pod}:accept"])
    stopped, accepted = _named(pod, "stopped", yes_stopped), _named(pod, "accept", None)
    if rolling_restart.is_type(api, pod):
        if force or stopped:
            raise click.UsageError(f"--force and :stopped are for one instance, such as {pod}-0")
        if accepted:
            raise click.UsageError(f":accept is for one instance, such as {pod}-0")
        return rolling_restart.start(api, pod)
    effect = "Its tasks stop, and start again on the same agent and volumes."
    query = _query(force, stopped=stopped)
    if accepted:
        effect += " It continues with the data that is there, and loses what that data lacks."
        query = {**(query or {}), "accept": accepted}
    end_dry_run(api, pod, effect)
    if not (force or stopped):
        ask_if_it_leads(api, pod, f"Restart {pod} all the same?")
    return order(api, pod, "restart", query)


@pod.command("failover")
@click.argument("pod", shell_complete=completes_instance)
@click.option(
    "--force",
    is_flag=True,
    help="Also if Mesos says that POD runs, or its storage does not answer.",
)
@confirmation.dry_run_option
@click.pass_obj
@watched.orders(_instance)
def fail_over_pod(api: Connection, pod: str, force: bool) -> Reply:
    """Start POD on another agent with its replicated volumes. Its own agent need not answer.

    The old agent is cut off from the volumes first. What POD has written without a sync is lost,
    as in a power cut. While its agent runs, `holdfast pod move` stops it cleanly instead.
    """
    effect = "With replicated volumes it starts on another agent. Writes without a sync are lost."
    its = api.get("instances", pod).data if confirmation.is_dry_run() else {}
    if "hostname_warning" in its:
        effect += f"\n{its['hostname_warning']}."
    end_dry_run(api, pod, effect)
    return order(api, pod, "failover", _query(force))


@pod.command("replace")
@click.argument("pod", shell_complete=completes_instance)
@confirmation.options("POD, POD:empty or POD:stopped")
@confirmation.yes_option
@click.option("--yes-empty", hidden=True)
@_stopped
@_force
@click.pass_obj
@watched.orders(_instance)
def replace_pod(
    api: Connection,
    pod: str,
    yes: bool,
    yes_empty: str | None,
    yes_stopped: str | None,
    force: bool,
) -> Reply:
    """Start POD with EMPTY volumes on any agent where it fits. Its present volumes are kept.

    Use it when the agent of POD will not come back. `holdfast volumes restore` undoes it.
    While its agent runs, `holdfast pod move` takes the data along. With replicated volumes,
    `holdfast pod failover` keeps the data also without the agent.

    With `--confirm POD`, the scheduler waits ten minutes for unreachable data that may be the only
    copy. POD:empty gives that data up now. POD:stopped confirms that unreachable tasks no longer
    write to external volumes; POD:empty confirms that, too.
    """
    confirmation.check(pod, also=[f"{pod}:empty", f"{pod}:stopped"])
    empty, stopped = _named(pod, "empty", yes_empty), _named(pod, "stopped", yes_stopped)
    if confirmation.is_dry_run() or not (yes or empty or stopped or confirmation.given()):
        loss = api.get("pod", pod, "replace").data
        name = name_of_risk(loss)
        confirmation.end_dry_run(loss["message"], name or pod)
        if name is None:
            confirmation.ask(loss["message"], f"Replace {pod}?", pod)
        else:
            with confirmation.asking(name):
                if not type_name(loss):
                    confirmation.leave()
            empty, stopped = (pod, None) if loss["only_copy"] else (None, pod)
    return order(api, pod, "replace", _query(force, empty, stopped))


def name_of_risk(loss: dict[str, Any]) -> str | None:
    """Return what --confirm must name if a replacement puts data at risk, and else None.

    The plain name of the instance is not enough, because a script gives that in every case.
    """
    if loss.get("only_copy"):
        return f"{loss['pod']}:empty"
    return f"{loss['pod']}:stopped" if loss.get("may_still_write") else None


def type_name(loss: dict[str, Any]) -> bool:
    """Return whether the user types the name of the instance whose data is at risk."""
    pod = loss["pod"]
    otherwise = "leave it as it is" if loss["away"] is None else "wait for its agent"
    if loss.get("replicated"):
        otherwise = "keep its data"
    question = f"Type {pod} to start it EMPTY, or press Enter to {otherwise}"
    if loss.get("may_still_write"):
        empty = " and to start it EMPTY" if loss["only_copy"] else ""
        question = (
            f"Type {pod} to confirm that this task has stopped{empty}, or press Enter to wait"
        )
    click.echo(loss["message"])
    return confirmation.typed(question) == str(pod)


EXPLAINED, AGENTS_OF_EACH, AGENTS_OF_ONE = 20, 20, 100


@click.command()
@click.argument("pod", required=False, shell_complete=completes_instance)
@click.option("--all", "whole", is_flag=True, help="List all instances, or all agents for POD.")
@paging.options
@click.pass_obj
@output.reads
def explain(
    api: Connection, pod: str | None, whole: bool, limit: int | None, offset: int, match: str
) -> Shown:
    """Show why POD, or any pod instance, does not run or failed lately.

    An instance without a place has the first failing rule on each agent. It lists 20 instances
    with 20 agents each, or 100 agents for POD, and counts the rest. --json alone has all.
    """
    as_json = click.get_current_context().params["as_json"]
    if pod is not None:
        if limit is not None or offset or match:
            raise click.UsageError("give either POD, or --limit, --offset and --match")
        query = {} if whole or as_json else {"agents": str(AGENTS_OF_ONE)}
        return api.get("explain", pod, query=query), _explain_instance
    query = paging.chosen(None if whole or as_json else EXPLAINED, limit, offset, match).query
    if query or not as_json:
        query["agents"] = str(AGENTS_OF_EACH)
    try:
        return api.get("explain", query=query), _explain_all
    except ManyServices as many:
        if not (whole or as_json) and len(many.services) > EXPLAINED:
            many.services = _unwell_services(api) or many.services
        raise


def _unwell_services(api: Connection) -> list[str]:
    """Return the worst of many services, and tell of the others. Exit if all are healthy. A
    scheduler before 0.16.0 counts none, and then there are none."""
    from holdfast.service.instance_names import service_key

    body = conditions.ask(api, "status", {"services": str(EXPLAINED)}).data
    if "verdicts" not in body:
        return []
    count = sum(body["verdicts"].values())
    unwell = [each["service"] for each in body["services"] if each["verdict"] != "healthy"]
    rest = "`holdfast explain --all` explains each."
    if not unwell:
        click.echo(f"All {count} services are healthy. {rest}")
        raise click.exceptions.Exit
    verdicts = ", ".join(f"{number} {word}" for word, number in body["verdicts"].items())
    click.echo(f"{count - len(unwell)} of {count} services are left out. In all: {verdicts}.")
    click.echo(f"{rest}\n")
    return [service_key(name) for name in unwell]


def _explain_all(body: dict[str, Any]) -> None:
    waits = any(explanation["reason"] for explanation in body["pods"])
    if not waits and not body.get("left_out"):
        click.echo("No pod instance waits for anything.")
    for explanation in body["pods"]:
        _explain_one(explanation)
    if body.get("left_out"):  # before 0.16.0 a scheduler lists all
        click.echo(f"and {body['left_out']} more: `holdfast explain --all` lists all")
    if waits and "conditions" not in body:  # before 0.5.0; since then each says what to type
        click.echo("\n`holdfast recover` shows what you can do.")
    _show_conditions(body, body["pods"])


def _explain_instance(body: dict[str, Any]) -> None:
    _explain_one(body)
    _show_conditions(body, [body])


def _show_conditions(body: dict[str, Any], explained: list[dict[str, Any]]) -> None:
    typed = {"holdfast explain", *(f"holdfast explain {each['name']}" for each in explained)}
    conditions.show(conditions.without_advice(body, typed))


def _explain_one(explanation: dict[str, Any]) -> None:
    cause = explanation.get("cause")
    well = "it is well, and failed lately" if cause and cause["over"] else "it waits for nothing"
    click.echo(f"{explanation['name']}: {explanation['reason'] or well}")
    causes.show(explanation)
    for advice in (*explanation.get("copies", ()), *explanation.get("advice", ())):
        click.echo(f"  {advice}")
    if explanation["agents"]:
        output.show_table(("agent", "first failing rule"), sorted(explanation["agents"].items()))
        if by_rule := explanation.get("agents_by_rule"):
            more = sum(by_rule.values()) - len(explanation["agents"])
            click.echo(f"and {more} more: `holdfast explain {explanation['name']} --all` lists all")
            rules = ", ".join(f"{rule} ({number})" for rule, number in by_rule.items())
            click.echo(f"All agents by the first rule that they fail: {rules}")
        click.echo()
