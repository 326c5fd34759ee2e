"""The program that agents run for a backup or a restore, as one text.

They have nothing of Holdfast installed, and an executor that runs may be that of an older release:
so the program is sent with each launch. With its work it is one argument of a shell, of which Linux
allows 128 KB, so it is compressed, has no comments, docstrings or annotations, and few spaces.
"""

import ast
import base64
import io
import tokenize
import zlib
from functools import cache
from pathlib import Path

import holdfast_executor.contract
from holdfast import releases

MAIN = "holdfast.agent.backup.main"
CONTRACT = (
    *("__init__", "credentials", "encryption", "escapes", "lazy_re", "light_typing"),
    *("masking", "replicated", "restore_mark", "task_state"),
)

OPERATORS = (",", "=", ":", "==", "!=", "<", "<=", ">", ">=", "<<", "+", "+=", "|", "/")

LOADER = """\
import base64, sys, zlib
from importlib.machinery import ModuleSpec
parts = zlib.decompress(base64.b85decode("{sources}")).decode().split(chr(0))
sources = dict(zip(parts[::2], parts[1::2]))
class Sent:
    def find_spec(self, name, path, target=None):
        return ModuleSpec(name, self, is_package=True) if name in sources else None
    def create_module(self, spec):
        return None
    def exec_module(self, module):
        exec(compile(sources[module.__name__], module.__name__, "exec"), module.__dict__)
sys.meta_path.insert(0, Sent())
from {main} import run
run(sys.argv[1:])
"""


def sources() -> dict[str, str]:
    """Return the modules of the program by their names."""
    root, contract = Path(__file__).parent.parent, Path(holdfast_executor.contract.__file__).parent
    files = {MAIN: root / "agent/backup/main.py"}
    for package in ("agent.backup", "agent.backup.rules"):
        for file in sorted((root / package.replace(".", "/")).glob("*.py")):
            files[f"holdfast.{package}.{file.stem}"] = file
    for name in CONTRACT:
        files[f"holdfast_executor.contract.{name}"] = contract / f"{name}.py"
    # Only the values: that module is written for a later Python than agents may have.
    known = "".join(f"{name} = {getattr(releases, name)!r}\n" for name in ("FORMAT", "FEATURES"))
    return {
        **dict.fromkeys(("holdfast", "holdfast.agent", "holdfast_executor"), ""),
        "holdfast.releases": known,
        **{name.removesuffix(".__init__"): _code_of(file) for name, file in files.items()},
    }


def _code_of(file: Path) -> str:
    """Return a module without the text of its docstrings, and the annotations of its functions.
    Its lines keep their numbers, for tracebacks."""
    lines = _without_comments(file.read_text("utf-8")).encode().split(b"\n")
    nodes = list(ast.walk(ast.parse(b"\n".join(lines))))
    unneeded = [each for each in map(_unneeded, nodes) if each is not None]
    spans = sorted(
        (each.lineno - 1, each.col_offset, (each.end_lineno or 0) - 1, each.end_col_offset)
        for each in unneeded
    )
    for first, begin, last, end in reversed(spans):
        short = b'(""' + b"\n" * (last - first) + b")" if last > first else b'""'
        before = lines[first][:begin]
        if last == first and before.endswith((b":", b" -> ")):
            before, short = before.removesuffix(b":").removesuffix(b" -> "), b""
        elif not before.strip():  # a docstring
            short = b'""' + b"\n" * (last - first)
        lines[first : last + 1] = (before + short + lines[last][end:]).split(b"\n")
    strings = {each for each in nodes if isinstance(each, ast.Constant | ast.JoinedStr)}
    inside = {n for each in strings - {*unneeded} for n in range(each.lineno, each.end_lineno or 0)}
    dedented = (line if n in inside else _dedented(line) for n, line in enumerate(lines))
    return b"\n".join(dedented).decode()


def _without_comments(source: str) -> str:
    """Return the source without comments, and without spaces around operators."""
    lines = source.split("\n")
    for token in reversed(list(tokenize.generate_tokens(io.StringIO(source).readline))):
        row, column = token.start
        if token.type == tokenize.COMMENT:
            lines[row - 1] = lines[row - 1][:column].rstrip()
        elif token.type == tokenize.OP and token.string in OPERATORS:
            line = lines[row - 1]
            lines[row - 1] = line[:column].rstrip() + token.string + line[token.end[1] :].lstrip()
    return "\n".join(lines)


def _dedented(line: bytes) -> bytes:
    """Return a line of code with one space for each level."""
    code = line.lstrip(b" ")
    return b" " * ((len(line) - len(code)) // 4) + code


def _unneeded(node: ast.AST) -> ast.expr | None:
    match node:
        case ast.arg(annotation=found) | ast.FunctionDef(returns=found):
            return found
        case ast.Expr(ast.Constant(str()) as docstring):
            return docstring
    return None


@cache
def program_text() -> str:
    """Return the program, for `python3 -c`."""
    parts = (part for module in sorted(sources().items()) for part in module)
    packed = base64.b85encode(zlib.compress("\0".join(parts).encode(), 9))
    return LOADER.format(sources=packed.decode(), main=MAIN)
