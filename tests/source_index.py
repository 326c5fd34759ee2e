"""An index of the functions in the source, for tests that must find every way to do something."""

import ast
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

ROOT = Path(__file__).parent.parent
PACKAGES = ("scheduler/holdfast", "cli/holdfast_cli", "executor/holdfast_executor")


@dataclass
class Function:
    """A function or method with everything nested in it. Its `name` is `module:function`, without
    the prefix `holdfast.`. The name `module:` stands for the code outside of functions."""

    name: str
    imported: dict[str, str]
    nodes: list[ast.AST] = field(default_factory=list)

    @property
    def calls(self) -> Iterator[ast.Call]:
        return (node for node in self.nodes if isinstance(node, ast.Call))

    def uses(self, *names: str) -> bool:
        """Return whether it has an attribute, or calls a function, with one of these names."""
        attributes = (node.attr for node in self.nodes if isinstance(node, ast.Attribute))
        return any(name in names for name in (*attributes, *map(self.called, self.calls)))

    def called(self, call: ast.Call) -> str:
        """Return the name of what is called, as it is defined."""
        if isinstance(call.func, ast.Name):
            return self.imported.get(call.func.id, call.func.id).rpartition(":")[2]
        return getattr(call.func, "attr", "")

    def referred(self) -> Iterator[str]:
        """Yield the functions that it names: its imports, and those of its own module."""
        module = self.name.partition(":")[0]
        for node in self.nodes:
            if isinstance(node, ast.Name):
                yield self.imported.get(node.id, f"{module}:{node.id}")
            elif isinstance(node, ast.Attribute) and getattr(node.value, "id", "") == "self":
                yield f"{module}:{node.attr}"


@cache
def functions() -> dict[str, Function]:
    """Return all functions. Methods of one name in one module count as one function."""
    found: dict[str, Function] = {}
    for package in map(ROOT.joinpath, PACKAGES):
        for path in sorted(package.rglob("*.py")):
            module = _short(".".join(path.relative_to(package.parent).with_suffix("").parts))
            tree = ast.parse(path.read_text())
            imported = {
                each.asname or each.name: f"{_short(node.module or '')}:{each.name}"
                for node in ast.walk(tree)
                if isinstance(node, ast.ImportFrom)
                for each in node.names
            }
            for top in tree.body:
                for node in top.body if isinstance(top, ast.ClassDef) else [top]:
                    is_function = isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
                    name = f"{module}:{node.name if is_function else ''}"
                    found.setdefault(name, Function(name, imported)).nodes += ast.walk(node)
    return found


def where(matches: Callable[[Function], bool]) -> set[str]:
    """Return the names of the functions that match."""
    return {name for name, function in functions().items() if matches(function)}


def reaches(start: str, goal: Callable[[Function], bool]) -> bool:
    """Return whether the function, or one that it names at any depth, is a `goal`."""
    known, seen, left = functions(), {start}, [start]
    while left:
        function = known[left.pop()]
        if goal(function):
            return True
        new = {name for name in function.referred() if name in known} - seen
        seen |= new
        left += new
    return False


def _short(module: str) -> str:
    return module.removeprefix("holdfast.")
