"""Sees whether a step of a command fails that `set -e` passes over: `dump` in `dump && mv a b`.

The text of the command stays as it is. A DEBUG trap of bash runs before each simple command, and
has the exit code of the one before. It tells of a failure by emptying a file: that works on a full
disk, and leaves the command no further open file.
"""

from __future__ import annotations

import os
import re
import shlex
from contextlib import contextmanager
from typing import Iterator, Sequence

from holdfast.agent.backup.commands import remove
from holdfast.agent.backup.download import FOLDER
from holdfast.agent.backup.rules.work import Work

MOST_NAMED = 10
"""So many lines are named in the manifest, which is in a tag."""

_WOULD_NOTICE = re.compile(
    r"\btrap\b.*\b(DEBUG|RETURN)\b|\bset[^;&|\n]* (-[a-z]*v|verbose)|BASH_XTRACEFD"
)
"""With these, a command would behave differently under the trap, or print it."""

_TRAP = """
_holdfast() {{
  local depth=${{#FUNCNAME[@]}} step= forked=$((BASH_SUBSHELL > _holdfast_level[0]));
  local before=${{_holdfast_step[depth]-}};
  {steps}
  if [[ $before && $before != "$step" && $1 != 0 ]] &&
    ! ((forked && $1 == _holdfast_code[depth]));
  then true >|{folder}/"${{before%.*}}" || true; fi;
  _holdfast_step[depth]=$step _holdfast_code[depth]=$1 _holdfast_level[0]=$BASH_SUBSHELL;
}};
_holdfast_level=(0);
set -T;
trap '{{ _holdfast "$?" "$LINENO" "$_"; }} 2>/dev/null' DEBUG;
"""
"""A subshell begins with the exit code that its parent had before, which is no news. The last
argument keeps `$_` as it was, and the redirection hides all this from `set -x`."""

_COMMAND = """
if (($2 >= {line} && $2 <= {last})) && [[ $BASH_COMMAND == {begins}* ]];
then step={line}.{number}; fi;
"""

_SUBSHELL = """
if ((forked && $2 >= {line} && $2 <= {last})) && [[ ! ${{_holdfast_inside[{number}]-}} ]];
then _holdfast_inside[{number}]=1; trap {at_exit} EXIT; fi;
"""
"""The parent runs no trap before a subshell, so that tells of its own end."""


class FailedLines:
    """`found` names the lines that have failed. Commands know the sandbox as `sandbox`."""

    def __init__(self, work: Work, sandbox: str) -> None:
        self.found: list[str] = []
        self._work, self._sandbox = work, sandbox

    @contextmanager
    def watching(self, key: str, command: str, place: str = "") -> Iterator[str]:
        """Yield what bash must run before the command of that key, on its first line. The folder
        `place` may stand in for the sandbox."""
        steps = self._work.unsure.get(key)
        if not steps or _WOULD_NOTICE.search(command):
            yield ""
            return
        folder = os.path.join(FOLDER, f"{self._work.name}.{key}.lines")
        files = {line: os.path.join(place, folder, str(line)) for line, _, _ in steps}
        remove(os.path.join(place, folder))
        os.makedirs(os.path.join(place, folder))
        for path in files.values():
            with open(path, "x") as file:
                file.truncate(1)
        try:
            yield _trap(steps, shlex.quote(os.path.join(self._sandbox, folder)))
        finally:
            failed = [
                n for n, at in files.items() if os.path.exists(at) and not os.path.getsize(at)
            ]
            self.found += [f"line {line} of `{key}`" for line in failed]
            del self.found[MOST_NAMED:]


def _trap(steps: Sequence[tuple[int, int, str]], folder: str) -> str:
    """Return it as one line, so that those of the command keep their numbers."""
    tests = (
        (_SUBSHELL if begins == "(" else _COMMAND).format(
            number=number,
            line=line,
            last=last,
            begins=shlex.quote(begins),
            at_exit=shlex.quote(f"{{ ((! $?)) || true >|{folder}/{line} || true; }} 2>/dev/null"),
        )
        for number, (line, last, begins) in enumerate(steps)
    )
    return _TRAP.format(steps="".join(tests), folder=folder).replace("\n", " ")
