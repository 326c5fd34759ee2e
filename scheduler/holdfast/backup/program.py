"""The program that agents run for a backup or a restore, as one text.

They have nothing of Holdfast installed, and an executor that runs may be that of an older release:
so the program is sent with each launch. With its work it is one argument of a shell, of which Linux
allows 128 KB, so it is compressed, and has no docstrings.
"""

import ast
import base64
import json
import zlib
from functools import cache
from pathlib import Path

import holdfast_executor.contract
from holdfast import releases

MAIN = "holdfast.backup.on_agent"

LOADER = """\
import binascii, json, sys, zlib
from importlib.machinery import ModuleSpec
sources = json.loads(zlib.decompress(binascii.a2b_base64("{sources}")))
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
    files = {MAIN: root / "backup/on_agent.py"}
    for package in ("backup.agent", "core.repository"):
        for file in sorted((root / package.replace(".", "/")).glob("*.py")):
            files[f"holdfast.{package}.{file.stem}"] = file
    for name in ("__init__", "credentials", "escapes", "masking", "restore_mark", "task_state"):
        files[f"holdfast_executor.contract.{name}"] = contract / f"{name}.py"
    # Only the values: that module is written for a later Python than agents may have.
    known = "".join(f"{name} = {getattr(releases, name)!r}\n" for name in ("FORMAT", "FEATURES"))
    return {
        **dict.fromkeys(("holdfast", "holdfast.backup", "holdfast.core", "holdfast_executor"), ""),
        "holdfast.releases": known,
        **{name.removesuffix(".__init__"): _code_of(file) for name, file in files.items()},
    }


def _code_of(file: Path) -> str:
    """Return a module with empty docstrings. Its lines keep their numbers, for tracebacks."""
    lines = file.read_text().split("\n")
    for node in ast.walk(ast.parse("\n".join(lines))):
        if not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
            continue
        if lines[node.lineno - 1].lstrip().startswith('"""'):
            more = (node.end_lineno or node.lineno) - node.lineno
            empty = " " * node.col_offset + '""'
            lines[node.lineno - 1 : node.lineno + more] = [empty, *[""] * more]
    return "\n".join(lines)


@cache
def program_text() -> str:
    """Return the program, for `python3 -c`."""
    packed = base64.b64encode(zlib.compress(json.dumps(sources()).encode(), 9))
    return LOADER.format(sources=packed.decode(), main=MAIN)
