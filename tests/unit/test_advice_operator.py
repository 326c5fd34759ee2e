"""The operator of tests/services/advice reads advice and answers questions, without a cluster."""

import pytest

from tests.services.advice.person import Operator, answer_to, first_command


@pytest.mark.parametrize(
    ("status", "command"),
    [
        ("db-0 is down\n  Type: holdfast recover\n  Type: holdfast logs db-0", "holdfast recover"),
        ("  1. Wait for the agent, or type `holdfast recover`", None),
        ("  Type: holdfast plan show deploy --watch\n  Type: holdfast explain", "holdfast explain"),
    ],
)
def test_it_types_the_first_command_of_the_screen(status, command):
    assert first_command(status) == command


@pytest.mark.parametrize(
    ("line", "answer"),
    [
        ("Do all of this? [y/N]: ", "y"),
        ("Type db-0 to start it EMPTY, or press Enter to wait for its agent: ", "db-0"),
        ("To restore the backup, type db-0: ", "db-0"),
        ("To go on, type the name `db-0`: ", "db-0"),
        ("Which way? [1]: ", ""),
        ("Type db-0 to start it", None),
        ("db-0: ", None),
    ],
)
def test_it_answers_questions(line, answer):
    assert answer_to(line) == answer


def test_it_answers_at_a_terminal():
    operator = Operator("http://127.0.0.1:9", 60)
    operator.type('test -t 0 && read -p "Type db-0 to go on: " a && read -p "Sure? [y/N]: " b')
    assert operator.dialogue[0].endswith("go on: db-0\nSure? [y/N]: y\n(exit code 0)")
