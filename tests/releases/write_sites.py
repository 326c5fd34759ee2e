"""Finds in the scheduler's source each place that stores a record, and what it stores there.

A place is `_write(PATH, RECORD)`, `Write(PATH, RECORD)`, `writes[PATH] = RECORD`, or a pair or an
item of a dictionary whose path is a constant `..._PATH`.
"""

import ast
import importlib
import inspect
import textwrap
from dataclasses import dataclass
from pathlib import Path

import holdfast
from holdfast.secrets.own import OwnAuthority
from tests.collecting import files

SOURCE = Path(holdfast.__file__).parent
NOT_WRITERS = ("agent/", "api/", "conda/", "pymesos/", "ready_made/", "state/", "upgrade/")
"""`state` stores what it is given, and `upgrade` describes formats that no longer change."""


@dataclass(frozen=True)
class Site:
    """`kind` is the path, or its folder with a slash. `parts` are encoders, and literal keys."""

    kind: str
    parts: tuple


def modules(*words):
    """Yield the name and the syntax tree of each module that may store records.

    It parses only those whose text has one of the words.
    """
    for file in files("**/*.py", SOURCE):
        path, text = file.relative_to(SOURCE).with_suffix(""), file.read_text()
        if not str(path).startswith(NOT_WRITERS) and any(word in text for word in words):
            yield ".".join(["holdfast", *path.parts]), ast.parse(text)


def functions(tree):
    return [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef)]


def sites():
    """Yield all places, except those that only delete a record or pass one on."""
    for name, tree in modules("_write(", "Write(", "writes", "_PATH"):
        for function in functions(tree):
            for path, record in _pairs(function):
                scope = _Scope(vars(importlib.import_module(name)), tree, function)
                try:
                    parts = scope.parts(record)
                    if parts is not None:
                        yield Site(scope.kind(path), tuple(parts))
                except LookupError as error:
                    raise LookupError(
                        f"{name}, line {record.lineno}: cannot tell what is stored ({error}). Name"
                        " the path with a constant, and the record with a `Codec` or a function"
                        " `..._to_json`"
                    ) from error


def _pairs(function):
    for node in ast.walk(function):
        match node:
            case ast.Call(func, [path, record]) if _last_name(func) in ("_write", "Write"):
                yield path, record
            case ast.Assign([ast.Subscript(into, path)], record) if "writes" in _last_name(into):
                yield path, record
            case ast.Tuple([path, record]) if _is_path(path) and not _is_path(record):
                yield path, record
            case ast.Dict(keys, values):
                yield from (pair for pair in zip(keys, values, strict=True) if _is_path(pair[0]))


def _last_name(node):
    return getattr(node, "attr", None) or getattr(node, "id", "")


def _is_path(node):
    return _last_name(node).endswith("_PATH")


@dataclass(frozen=True)
class _Scope:
    names: dict
    tree: ast.Module
    function: ast.FunctionDef

    def kind(self, node):
        """Return the constant beginning of a path."""
        match node:
            case ast.Constant(str(text)):
                return text
            case ast.JoinedStr([first, *_]) | ast.BinOp(first) | ast.FormattedValue(first):
                return self.kind(first)
            case ast.Call(func):
                called = self._global(func)
                (inner,) = ast.parse(textwrap.dedent(inspect.getsource(called))).body
                return _Scope(called.__globals__, self.tree, inner).kind(inner.body[-1].value)
            case ast.Name() if assigned := self._assigned(node):
                return self.kind(assigned)
        return self._global(node)

    def parts(self, node):
        """Return the encoders and literal keys of a record; None if it is not made here."""
        match node:
            case ast.Dict(keys, values):
                pairs = zip(keys, values, strict=True)
                return [p for k, v in pairs for p in ([self.kind(k)] if k else self._made(v))]
            case ast.IfExp(_, first, second):
                return (self.parts(first) or []) + (self.parts(second) or [])
            case ast.Call(ast.Attribute(_, "to_record")):
                return [OwnAuthority.to_record]
            case ast.Call(ast.Attribute(ast.Name("self"), method)):
                (called,) = (each for each in functions(self.tree) if each.name == method)
                return _Scope(self.names, self.tree, called)._made(called.body[-1].value)
            case ast.Call(func):
                return [self._global(func)]
            case ast.Name() if assigned := self._assigned(node):
                return self.parts(assigned)
            case ast.Name() | ast.Attribute(_, "data") | ast.Constant(None):
                return None
        raise LookupError(ast.unparse(node))

    def _made(self, node):
        parts = self.parts(node)
        if parts is None:
            raise LookupError(ast.unparse(node))
        return parts

    def _global(self, node):
        match node:
            case ast.Name(name):
                return self.names[name]
            case ast.Attribute(owner, name):
                return getattr(self._global(owner), name)
        raise LookupError(ast.unparse(node))

    def _assigned(self, name):
        """Return the expression that the function assigns to a variable, None if it does not."""
        for node in ast.walk(self.function):
            match node:
                case ast.Assign([ast.Name(name.id)], value):
                    return value
                case ast.Assign([ast.Tuple(targets)], ast.Tuple(values)):
                    for target, value in zip(targets, values, strict=True):
                        if _last_name(target) == name.id:
                            return value
        return None
