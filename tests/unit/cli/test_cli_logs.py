"""What `holdfast logs` asks for, and how it tells tasks apart."""

from dataclasses import replace

from click.testing import CliRunner, Result

from holdfast.core.records.pods import Retired
from holdfast.mesos.agent_api import NoAnswer
from holdfast.mesos.sandbox import Output, OutputWanted
from holdfast_cli.main import main
from tests.unit.api.agents import ToldAgents
from tests.unit.api.pictures import NOW, REPLACED_BY_OPERATOR, Source, pod, task, well
from tests.unit.api.serving import serving, single_app


def holdfast_logs(*options: str, silent: str = "") -> tuple[Result, list[OutputWanted]]:
    """Type the command. Agents whose id begins with `silent` do not answer."""
    asked: list[OutputWanted] = []

    def output(wanted: OutputWanted) -> Output:
        asked.append(wanted)
        if silent and wanted.agent_id.startswith(silent):
            raise NoAnswer("its agent does not answer")
        text = f"first of {wanted.agent_id}\nsecond" if wanted.stream == "stdout" else ""
        return Output("launch", text, 7)

    with serving(single_app(Source(), agents=ToldAgents(output))) as url:
        return CliRunner().invoke(main, ["--url", url, "logs", *options]), asked


def test_lines_of_several_tasks_begin_with_their_names() -> None:
    assert holdfast_logs()[0].output.splitlines() == [
        "etcd-0-member  first of agent-1",
        "etcd-0-member  second",
        "etcd-1-member  first of agent-2",
        "etcd-1-member  second",
    ]


def test_those_of_one_task_are_as_it_wrote_them() -> None:
    assert holdfast_logs("etcd-0")[0].output == "first of agent-1\nsecond\n"


def test_a_time_is_asked_for_in_the_place_of_lines() -> None:
    result, asked = holdfast_logs("etcd-0", "--stdout", "--since", "10m")
    assert result.exit_code == 0
    (wanted,) = asked
    assert wanted.since is not None
    assert holdfast_logs("etcd-0", "--since", "1h30m")[0].exit_code == 0
    assert holdfast_logs("etcd-0", "--since", "10")[0].exit_code == 2


def test_it_fails_if_nothing_can_be_read() -> None:
    alone, _ = holdfast_logs("etcd-0", silent="agent")
    several, _ = holdfast_logs(silent="agent")
    assert alone.exit_code == several.exit_code != 0
    assert several.output.count("its agent does not answer") == 2
    some, _ = holdfast_logs(silent="agent-1")
    assert some.exit_code == 0


def test_a_former_instance_is_shown_until_the_new_one_is_launched() -> None:
    view = well()
    former = Retired(
        "retired-2", pod(0, task(stop_cause=REPLACED_BY_OPERATOR)), REPLACED_BY_OPERATOR, NOW
    )
    new = replace(pod(0), reservation=None, tasks=())
    view = replace(view, retired={former.id: former})
    agents = ToldAgents(lambda wanted: Output("launch", f"on {wanted.agent_id}\n", 7))

    def shown(instance):
        source = Source(replace(view, pods={"etcd-0": instance}))
        with serving(single_app(source, agents=agents)) as url:
            result = CliRunner().invoke(main, ["--url", url, "logs", "etcd-0", "--stdout"])
        return result.stdout, "previous instance" in result.stderr

    assert shown(new) == ("on agent-1\n", True)
    assert shown(pod(0, reservation=pod(4).reservation)) == ("on agent-5\n", False)
