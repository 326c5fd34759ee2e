"""Rewords every sentence in the scheduler's source while it is imported, and in stored records."""

import ast
import codecs
import re
import sys
from importlib.machinery import PathFinder, SourceFileLoader

from holdfast.service.hosted import split_path

PACKAGES = ("core", "discovery", "engine", "notify", "rebuild")
_PREFIXES = tuple(f"holdfast.{package}." for package in PACKAGES)

_WORD = re.compile(r"\{[^{}]*\}|[%\\$]\w+|([A-Za-z]+)")
"""A word is its first group; what `format`, `strftime`, a pattern or a shell fills in is none."""

_USERS_RECORDS = ("configs/", "definition", "files/", "plans/", "file-commands")
"""Records with what the user wrote: definitions, files, and names of phases and steps."""

_NOT_MESSAGE_KEYS = ("attributes", "definition", "executor", "last_status", "what")
"""Keys with what the user or Mesos wrote; `what` is a command: the value of a Verb, and names."""

NOT_MESSAGES = {
    "CONTINUE_PLAN": "the name of a command",
    "REPLACE_POD": "the name of a command",
    "FAIL_OVER": "the name of a command",
    "_DATA": "texts by the codes of conditions, of which only the codes are compared",
    "_AGENT_LOST": "texts by the codes of conditions, of which only the codes are compared",
    "_LATER_STAGE_TEXTS": "texts by the stages of a move, of which only the stages are compared",
    "_TEXTS_WITHOUT_TARGET": "texts by the faults of drills, of which only the faults are compared",
    "CAUSE_SCHEDULER_START": "the stored code for the cause of a revision",
    "_AS_PLANNED_STOP": "names of rows in the table of operations",
    "_CHECKS": "what the checks of backups have in the place of a plan's name",
    "_FAILED": "the text of the fetcher of Mesos",
    "_NO_REASON": "the output of Mesos and of the executor",
    "_OF_SHELLS": "the text of shells",
    "_NO_MANIFEST": "the text of a Mesos agent",
    "SLEEP": "the shell command of a paused task",
    "_OF_SERVICES": "the output of the start command and of services",
    "Failed to ": "the text of a Mesos agent",
    "_NAME": "the pattern for names of variables",
    "_START_OF_0_1_0": "the shell command of a released executor",
    "_START_OF_0_2_0": "the shell command of a released executor",
    "exit 1": "the readiness check of a paused task",
    "of ": "a part of the stored label of an incident's subject",
    "Not Found": "the text of Starlette",
    "_CAUSE": "the log of Apprise",
    "_RECIPIENT": "the log of Apprise",
    "_SMTP_CODE": "the log of Apprise",
    "SMTP recipient ": "the log of Apprise",
}
"""Names of constants, and literals, that look like sentences, each with what it is instead."""

reworded_literals = []
"""Every literal that was reworded in this process."""


def is_sentence(value):
    """Return whether it is a sentence or a part of one: it has a word beside a space."""
    return isinstance(value, str) and re.search(r"[A-Za-z][,:;.]? | [A-Za-z]", value) is not None


def reword(text, salt):
    """Return the text with every word changed; another `salt` gives other words."""
    return _WORD.sub(lambda m: f"{codecs.encode(m[1], 'rot13')}{salt}" if m[1] else m[0], text)


def sentences(tree):
    """Yield the literals of a module that are sentences; docstrings and enums' values are none."""
    match tree:
        case ast.Expr(value=ast.Constant()):
            return
        case ast.Assign(targets=[ast.Name(id=name)]) if name in NOT_MESSAGES:
            return
        case ast.Constant(value=value) if is_sentence(value) and value not in NOT_MESSAGES:
            yield tree
    is_enum = isinstance(tree, ast.ClassDef) and "Enum" in "".join(map(ast.unparse, tree.bases))
    for child in ast.iter_child_nodes(tree):
        if not (is_enum and isinstance(child, ast.Assign)):
            yield from sentences(child)


class _Loader(SourceFileLoader):
    def get_code(self, fullname):
        tree = ast.parse(self.get_source(fullname))
        for node in list(sentences(tree)):
            reworded_literals.append(node.value)
            # Each literal gets words of its own, so that no two can be compared with success.
            node.value = reword(node.value, len(reworded_literals))
        return compile(tree, self.path, "exec")


class _Finder(PathFinder):
    @classmethod
    def find_spec(cls, fullname, path=None, target=None):
        spec = super().find_spec(fullname, path, target) if fullname.startswith(_PREFIXES) else None
        if spec is not None:
            spec.loader = _Loader(fullname, spec.origin)
        return spec


def reword_source():
    """Reword the modules of PACKAGES; none of them may be imported yet."""
    assert not [name for name in sys.modules if name.startswith(_PREFIXES)]
    sys.meta_path.insert(0, _Finder)


def reword_records(records):
    """Return the records as a release with other messages would have written them."""
    return {
        path: record if split_path(path)[1].startswith(_USERS_RECORDS) else _reworded(record)
        for path, record in records.items()
    }


def _reworded(value):
    if isinstance(value, dict):
        return {k: each if k in _NOT_MESSAGE_KEYS else _reworded(each) for k, each in value.items()}
    if isinstance(value, list):
        return [_reworded(each) for each in value]
    return reword(value, "") if is_sentence(value) else value
