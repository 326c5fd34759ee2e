"""`holdfast pod pause` and `resume`, also as `holdfast debug pod ...`."""

from collections.abc import Callable

import pytest
from click.testing import Result

from holdfast.core import operator_commands as od
from holdfast.core.operator_commands import CommandVerb
from tests.commands import command_for
from tests.unit.api.pictures import Source

Run = Callable[..., Result]


@pytest.mark.parametrize("group", [("pod",), ("debug", "pod")])
@pytest.mark.parametrize("verb", [CommandVerb.POD_PAUSE, CommandVerb.POD_RESUME])
def test_orders_about_all_tasks_or_some(
    run: Run, source: Source, group: tuple[str, ...], verb: CommandVerb
) -> None:
    name = verb.removeprefix("pod ")
    result = run(*group, name, "etcd-0")
    assert result.exit_code == 0, result.output
    assert verb in result.stdout
    result = run(*group, name, "etcd-0", "-t", "member")
    assert result.exit_code == 0, result.output
    assert source.commands == [
        command_for(verb, "etcd-0"),
        command_for(verb, "etcd-0", tasks=("member",)),
    ]


def test_an_operator_may_insist_on_a_pause(run: Run, source: Source) -> None:
    result = run("pod", "pause", "etcd-0", "-t", "member", "--force")
    assert result.exit_code == 0, result.output
    assert source.commands == [od.PausePod("etcd-0", ("member",), force=True)]
