"""The value of a secret is in nothing that the executor reports."""

import base64
import html
import json
from urllib.parse import quote, quote_plus

import pytest
from hypothesis import given
from hypothesis import strategies as st

from holdfast_executor.contract.confidential import Secret
from holdfast_executor.contract.credentials import NOT_SHOWN
from holdfast_executor.contract.launch import Hook, TaskLaunch
from holdfast_executor.contract.masking import ENV_REPOSITORY, Mask
from tests.unit.executor.test_executor_tasks import check, readiness

VALUE = 'Zq7 "k/&ü+0123456789xyz'


def mask_of(content):
    mask = Mask()
    mask.add(content.encode())
    return mask


@pytest.mark.parametrize(
    "form",
    [
        *(VALUE, quote(VALUE), quote(VALUE, safe=""), quote_plus(VALUE), html.escape(VALUE)),
        json.dumps(VALUE)[1:-1],
        base64.b64encode(VALUE.encode()).decode(),
        base64.b64encode(f"{VALUE}\n".encode()).decode(),
        VALUE[:12],
        VALUE[-12:],
    ],
)
def test_a_value_is_masked_in_the_forms_that_programs_print(form):
    assert mask_of(f"{VALUE}\n").message(f"bad <{form}> given") == f"bad <{NOT_SHOWN}> given"


@pytest.mark.parametrize(
    ("value", "printed"),
    [
        ("ab9/x7/kQ2z", r"ab9\/x7\/kQ2z"),  # PHP
        ("ab9+x7+kQ2z=", r"ab9\u002Bx7\u002BkQ2z="),  # .NET
        ("a<ü>&\U0001f511z", r"a\u003cü\u003e\u0026\ud83d\udd11z"),  # Go, and ASCII only
        ('ab"9\\x7kQ', json.dumps(json.dumps('ab"9\\x7kQ')[1:-1])[1:-1]),  # JSON in JSON
        ("abü9x7kQ", r"ab\xc3\xbc9x7kQ"),  # bytes of Python
        ("it's-x7kQ", r"it'\''s-x7kQ"),  # set -x
        ("it's-x7kQ", "it''s-x7kQ"),  # SQL
        ("it's-x7kQ", "it&#39;s-x7kQ"),
        ("ab~9*x7kQ", "ab%7e9*x7kQ"),
    ],
)
def test_a_value_is_masked_whichever_characters_are_escaped(value, printed):
    assert mask_of(value).message(f"bad: [{printed}] given") == f"bad: [{NOT_SHOWN}] given"


@given(st.text(alphabet="\\ux%&#;'\"d8c3ab"))
@pytest.mark.slow
def test_broken_escapes_leave_a_text_as_it_is(text):
    assert mask_of("MARK-value").message(text) == text


@pytest.mark.parametrize("user", ["a:", "ab:", "abc:"])
def test_a_value_inside_base64_is_masked(user):
    header = base64.b64encode(f"{user}{VALUE}".encode()).decode()
    assert len(mask_of(VALUE).message(header).replace(NOT_SHOWN, "")) <= 10


def test_what_a_cut_has_left_is_masked_and_other_words_stay():
    mask = mask_of("password123")
    assert mask.message("with passwor") == f"with {NOT_SHOWN}"
    assert mask.message("with passwor... again") == f"with {NOT_SHOWN}... again"
    assert mask.message("ord123 is wrong") == f"{NOT_SHOWN} is wrong"
    assert mask.message("password is wrong") == "password is wrong"


def test_lines_and_passwords_of_a_file_are_masked():
    mask = mask_of('{\n first-line\n "password": "hunter22",\n url: a://b:hunter33@c\n}')
    assert mask.message("{ first-line hunter22 hunter33 }") == f"{{ {' '.join([NOT_SHOWN] * 3)} }}"


def test_a_short_value_is_masked_as_a_word_of_output():
    assert mask_of("1").output("pin 1 of 12") == f"pin {NOT_SHOWN} of 12"
    assert mask_of("1").message("exit code 1") == "exit code 1"


def test_logins_in_urls_are_removed():
    assert Mask().message("to pg://app:p@ss@db/x") == f"to pg://{NOT_SHOWN}@db/x"


REPOSITORY = {"RESTIC_REPOSITORY": "/mnt/archive", "AWS_ACCESS_KEY_ID": "MARK-repository"}
SECRETS = (
    Secret("a", variable="A", content=b"MARK-variable"),
    Secret("b", file="key", content=b"first line\nMARK-file\n"),
    Secret("c", variable=ENV_REPOSITORY, content=json.dumps({"environment": REPOSITORY}).encode()),
)
LEAK = 'echo "no $A $(tail -1 key) $DB_PASSWORD MARK-$(echo repository) /mnt/archive"; exit 1'
LAUNCH = TaskLaunch(LEAK, {"DB_PASSWORD": "MARK-plain"}, secrets=SECRETS)
MASKED = f"no {' '.join([NOT_SHOWN] * 4)} /mnt/archive"


@pytest.mark.parametrize("hook", [None, Hook("create", LEAK, 30)])
def test_last_lines_have_no_secret(agent, executor, hook):
    executor.launch(LAUNCH._replace(hook=hook))
    assert agent.status("TASK_FAILED")["message"].endswith(MASKED)


def test_the_output_of_checks_has_no_secret(agent, executor):
    health = check(LEAK, consecutive_failures=3, grace_period_seconds=0)
    executor.launch(LAUNCH._replace(command="sleep 60"), health_check=health, check=readiness(LEAK))
    assert MASKED in agent.status("TASK_KILLED")["message"]
    assert executor.wait() == 0
    assert f"readiness check: exit code 1: {MASKED}" in executor.read("stderr")
    assert "MARK" not in executor.read("stderr")


def test_a_long_line_is_masked_before_it_is_cut(agent, executor):
    executor.launch(LAUNCH._replace(command='printf "%0236d$A" 0; exit 1'))
    assert "MARK" not in agent.status("TASK_FAILED")["message"]
