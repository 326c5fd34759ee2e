"""The executor finds warnings in the output of checks, and reports them."""

import pytest

from holdfast_executor import checks
from holdfast_executor.check_output import CUT, LONGEST_WARNING, CheckOutput
from holdfast_executor.contract import masking
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.report import HEALTH, READINESS, CheckState, decode
from holdfast_executor.reporter import SOON_SECONDS, Reporter
from tests.unit.executor.fake_agent import eventually
from tests.unit.executor.test_executor_tasks import check, readiness


def result(text, size=65536):
    output, data = CheckOutput(), text.encode()
    for start in range(0, len(data), size):
        output.add(data[start : start + size])
    return output.result(0)


@pytest.mark.parametrize("size", [1, 7, 65536])
def test_only_a_line_that_begins_with_the_mark_is_a_warning(size):
    text = (
        "holdfast-warning: it lags\r\n+ echo holdfast-warning: traced\n"
        " holdfast-warning: indented\nholdfast-warning: \nholdfast-warning: it lags\r\nno link\n"
        "holdfast-warning: \x1b[31mcafé\x1b[0m\tis\x00 closed"
    )
    assert result(text, size) == (0, "no link", "it lags\ncafé is closed")


def test_a_warning_is_found_before_much_other_output():
    assert result("holdfast-warning: early\n" + "x" * 300_000).warnings == "early"


def test_each_stream_has_its_own_lines():
    output = CheckOutput()
    for data, stream in ((b"holdfast-warning: it ", "ERR"), (b"{}", "OUT"), (b"lags\n", "ERR")):
        output.add(data, stream)
    assert output.result(0).warnings == "it lags"


def test_warnings_are_masked_before_they_are_cut_and_each_cut_is_told(monkeypatch):
    monkeypatch.setattr(masking, "known", masking.Mask())
    masking.known.add(b"correct-horse")
    lines = ["x" * (LONGEST_WARNING - 5) + "correct-horse" + "y" * 200_000, "correct\x00-horse"]
    text = "".join(f"holdfast-warning: {line}\n" for line in (*lines, *"abcde"))
    first, second, *rest = result(text).warnings.splitlines()
    assert (len(first), first.endswith(CUT)) == (LONGEST_WARNING + len(CUT), True)
    assert "corr" not in first + second
    assert rest == ["a", "b", "c", "(2 more not shown)"]


def test_other_numbers_are_no_news_and_other_words_no_new_begin():
    state, seen = checks.Warnings(), []
    for now, lines in enumerate(["", "lag 9 s", "lag 31.5 s", "paused", "", "paused"]):
        state, is_news = checks.on_warnings(state, now, lines)
        seen.append((is_news, state.since if lines else None))
    assert seen == [(False, None), (True, 1), (False, 1), (True, 1), (True, None), (True, 5)]


def test_warnings_that_keep_changing_cause_few_reports():
    class Timers(list):
        def now(self):
            return 100.0

        def call_later(self, seconds, call):
            self.append((seconds, call))

    timers, sent = Timers(), []
    reporter = Reporter(timers, {}, lambda: {"t": {HEALTH: CheckState()}}, None, sent.append)
    for _ in range(2):
        for _ in range(50):
            reporter.send_soon()
        timers[-1][1]()
    assert ([seconds for seconds, _ in timers], len(sent)) == ([0, SOON_SECONDS], 2)


@pytest.mark.parametrize(
    ("results", "since"),
    [
        ("+-" * 4 + "+", None),
        ("+-" * 30, 9),
        ("++++++-" * 5, 34),
        ("+" + "-" * 60, None),
        (("+" * 10 + "-") * 9, None),
        ("+-" * 5 + "+" * 19, 9),
        ("+-" * 5 + "+" * 20, None),
        ("+-" * 9 + "+" * 20 + "-", None),
    ],
)
def test_a_check_flaps_until_it_has_passed_for_long(results, since):
    state = checks.Flapping()
    for now, result in enumerate(results):
        state = checks.flapping_after(state, now, result == "+", "why")
    assert state.since == since


def reported(agent, kind):
    return decode(agent.messages[-1]).checks["t1"][kind] if agent.messages else CheckState()


def test_a_ready_task_warns_and_stays_ready(agent, executor):
    warns = 'echo "holdfast-warning: $DB_PASSWORD lags by $(date +%N) s" >&2; echo >> runs'
    launch = TaskLaunch("sleep 300", {"DB_PASSWORD": "correct-horse"})
    executor.launch(launch, check=readiness(f"test ! -e lags || {{ {warns}; }}"))
    eventually(lambda: len(agent.updates) == 2, "it is ready")
    (executor.sandbox / "lags").touch()
    warnings = eventually(lambda: reported(agent, READINESS).warnings, "it is reported")
    assert " lags by " in warnings
    assert "correct-horse" not in warnings
    eventually(lambda: len(executor.read("runs")) >= 4, "it runs again")
    assert (len(agent.updates), len(agent.messages)) == (2, 1)


def test_a_check_that_fails_every_other_time_warns(agent, executor):
    command = "if [ -e fails ]; then rm fails; echo refused; exit 1; fi; touch fails"
    executor.launch(TaskLaunch("sleep 300", {}), check=readiness(command))
    warnings = eventually(lambda: reported(agent, READINESS).warnings, "it is reported")
    assert warnings.startswith("its readiness check fails again and again")
    assert warnings.endswith("refused")
    assert reported(agent, READINESS).failing_for is None


@pytest.mark.slow
def test_a_warning_outlasts_a_timeout_and_ends_with_a_run_without_it(agent, executor):
    command = "if [ -e hangs ]; then sleep 60; fi; test -e well || echo holdfast-warning: paused"
    health = check(command, timeout_seconds=1.0, consecutive_failures=99)
    executor.launch(TaskLaunch("sleep 300", {}), health_check=health)
    eventually(lambda: reported(agent, HEALTH).warnings == "paused", "it is reported")
    (executor.sandbox / "hangs").touch()
    eventually(lambda: reported(agent, HEALTH).failing_for, "it fails")
    state = reported(agent, HEALTH)
    assert (state.warnings, state.warning_for >= 2) == ("paused", True)
    (executor.sandbox / "well").touch()
    (executor.sandbox / "hangs").unlink()
    eventually(lambda: not reported(agent, HEALTH).warnings, "it is over", 20)


def test_a_note_keeps_its_mark_and_is_not_the_begin_of_a_warning():
    note = "holdfast-note: read-only"
    assert result(f"no link\n{note}\n") == (0, "no link", note)
    assert result("holdfast-note: \n").warnings == ""
    state, is_news = checks.on_warnings(checks.Warnings(note, 1), 9, f"{note}\nit lags")
    assert (state.since, is_news) == (9, True)
