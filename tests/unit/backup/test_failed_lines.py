"""A failure that `set -e` passes over is seen, and the command does what it does without that."""

import subprocess

import pytest

from holdfast.agent.backup.commands import shell
from holdfast.agent.backup.failed_lines import FailedLines
from holdfast.agent.backup.rules.work import Commands, Mode, Work
from holdfast.core.launch.backup import unchecked_shell_steps
from tests.unit.backup.archive import Archive, needs_restic

NO = "[ -f no ] && rm no"
"""It leaves the exit code 1, and is no failure."""

CASES = [
    ("ls >a && mv a b\ncat no >a && mv a b\nls no 2>a && :\ncat b", [2, 3]),
    ("ls >a && mv a b\ncat b", []),
    ("cat no && :; :", [1]),
    ("cat no && :; cat /dev/null && :\n:", [1]),
    ("ls &&\n  cat no &&\n  :\n:", [2]),
    ("# first\n\ncat \\\n  no \\\n  >a && :\n:", [3]),
    ("sh <<END >a && mv a b\nexit 3\nEND\ncat no && :\n:", [1, 4]),
    ("sh -c '\nexit 3\n' && :\n:", [1]),
    ('a=$(\n  echo no\n)\nB=1 "cat" "$a" && :\nc=$(cat no) && :\n:', [4, 5]),
    ("cat no | cat >a && mv a b\n:", [1]),
    ("cat no |\n  sort >a && mv a b\n:", [2]),
    ("ls >no/a && :\nnothing && :\n(echo last)", [1, 2]),
    ("for a in no /dev/null; do cat $a && :; done", [1]),
    (f"{NO}\nfor a in no /dev/null; do cat $a && :; done", [2]),
    ("echo no | while read a; do\n  cat $a && :\n  :\ndone", [2]),
    ("f() {\n  cat no && :\n  :\n}\nf", [2]),
    ("f() { [ -f no ] || cat no; }\nf >a && mv a b\n:", [2]),
    (f"f() {{ {NO}; :; }}\nf >a && mv a b\n:", []),
    ("{ echo a; cat no; } >a && mv a b\n:", [1]),
    ("(cd / && cat no) >a && mv a b\n:", [1]),
    ("(\n  cd /\n  exit 3\n) && :\n:", [1]),
    ("(\n  a=$(cat no) || :\n  ls\n) && :\n:", []),
    ("(trap 'echo undone' EXIT; (ls) && :; :)\n:", []),
    ("if ls; then cat no && :; fi\n:", [1]),
    (f"{NO}\nls $(echo .) | cat >a && mv a b\n:", []),
    (f"{NO}\nls $(echo .) >a && mv a b\n:", []),
    ("[ -f no ] && cat no && :\n:", []),
    ("ls && [ -f no ] && :\n:", []),
    ("cat no || cat /dev/null && :\n:", []),
    ("cat no || :; ls && :\n:", []),
    ("[[ -d . && -f no && -d . ]] && :\n:", []),
    # No pipe here: its commands would write their traces in any order.
    ("set -aCux\ncat no && :\nenv >a\ngrep -ci _holdfast= a || ls /proc/self/fd", [2]),
    ('cat no && :\n: a b\necho $_ $LINENO $# $0\n! false | true\necho "${PIPESTATUS[@]}"', [1]),
    ("cd /\ncat no && :\nnothing\necho never", [2]),
    ("set -v\ncat no && :\n:", []),
    ("f() { trap 'echo left' RETURN; }\nf\ncat no && :\n:", []),
]


def outcome(command, folder, preamble=""):
    folder.mkdir()
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    process = shell(command, {"PATH": "/usr/bin:/bin"}, preamble=preamble, cwd=folder, **pipes)
    return process.communicate(timeout=60), process.returncode


@pytest.mark.parametrize(("command", "failed"), CASES)
def test_only_real_failures_are_seen_and_nothing_else_changes(
    command, failed, tmp_path, monkeypatch
):
    sandbox = tmp_path / "it's here"
    sandbox.mkdir()
    monkeypatch.chdir(sandbox)
    commands = Commands(command=command)
    work = Work(
        Mode.BACK_UP, "s", "n", "p", 0, 1, "f", commands, unsure=unchecked_shell_steps(commands)
    )
    assert work.unsure
    lines = FailedLines(work, str(sandbox))
    with lines.watching("command", command) as trap:
        assert outcome(command, tmp_path / "with", trap) == outcome(command, tmp_path / "without")
    assert lines.found == [f"line {line} of `command`" for line in failed]


@needs_restic
@pytest.mark.slow
def test_the_program_warns_of_each_command_and_keeps_the_whole_backup(tmp_path):
    archive, lost = Archive(tmp_path), "cat orders >/dev/null && :\n"
    dump = {"before": f"{lost}:", "command": f"echo users\n{lost}echo end", "keep": {"last": 1}}
    (tmp_path / "orders").touch()
    assert (archive.run(**dump), "[!" in archive.told) == ("", False)
    (tmp_path / "orders").unlink()
    assert archive.run(**dump) == ""
    failed = [set(each.failed_lines) for each in archive.backups()]
    assert failed == [{"line 1 of `before`", "line 2 of `command`"}, set()]
    assert "[!256] Failed: line " in archive.told
    assert archive.restore(f"{lost}cat >back") == ""
    assert archive.told.endswith("[!256] Failed: line 1 of `restore`\n")
    assert archive.verify(verify=f"{lost}:") == ""
    assert archive.told.endswith("[!256] Failed: line 1 of `verify`\n")
