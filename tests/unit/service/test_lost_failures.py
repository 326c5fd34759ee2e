"""A line of a backup's command is warned of if the shell passes over its failure."""

import subprocess

import pytest

from holdfast.service.advice import advice
from holdfast.service.load import read_definition
from holdfast.service.lost_failures import lost_failures
from tests.unit.core.backups.tasks import service
from tests.unit.service.definitions import read_template


@pytest.mark.parametrize(
    ("command", "lines"),
    [
        (":\nfalse >&2 && :\nfalse && :\n: && :", [2, 3]),
        ("false && :; :", [1]),
        ("false &&\n  :\n:", [1]),
        (": \\\n  a\n[ a ] && false && :\n:", [3]),
        ("false || false && :\n:", [1]),
        ("for a in 1 2; do\n  false && :\n  :\ndone", [2]),
        ("for a in false :; do $a && :; done", [1]),
        ("if :; then false && :; else :; fi\n:", [1]),
        ("case a in\n a) false && : ;;\n b) : ;;\nesac\n:", [2]),
        ("f() {\n false && :\n :\n}\nf", [2]),
        ("cat <<'END'\nit's a && b\nEND\nfalse && :\n:", [4]),
        ("false && :\n\n# the end\n", []),
        ("false && : || exit 1\n:", []),
        ("(false && :)\n:", []),
        ("f() { false && :; }\nf\n:", []),
        ("if :; then false && :; else :; fi", []),
        ("if false && :; then :; fi\nfalse", []),
        ("false && :\nexit $?", []),
        ("echo 'a && b' \"$(: && :)\" $(: && :) # a && b\nfalse", []),
    ],
)
def test_it_agrees_with_the_shell(command, lines):
    assert lost_failures(command) == lines
    succeeds = subprocess.run(["sh", "-ec", command], capture_output=True).returncode == 0
    assert succeeds == bool(lines)


@pytest.mark.parametrize(
    "line", ["[ -f x ] && rm x", "a && b || true", "check && exit 0", "! a && b", "a &&", "((", "'"]
)
def test_what_is_intended_or_no_shell_is_not_warned_of(line):
    assert lost_failures(f"{line}\nnext") == []


def test_the_warning_has_key_line_and_remedy():
    lost = '"dump >a && mv a b\\ncat b"'
    text = service(f"after: {lost},\n    verify: {{command: {lost}}}", method=f"command: {lost}")
    text = text.replace("to: archive", "to: archive, restore: load")
    found = read_definition(text, source="svc.yml", read_template=read_template, environment={})
    warnings = [each for each in advice(found.spec, found.locate) if "backups" in each.path]
    assert [(each.line, each.path) for each in warnings] == [
        (9, "backups.nightly.command"),
        (10, "backups.nightly.verify.command"),
    ]
    assert "in its line 1," in warnings[0].message
    assert "`|| exit 1`" in warnings[0].message
