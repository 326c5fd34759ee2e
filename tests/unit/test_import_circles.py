"""No module imports itself through others, not even within a function, by name or for types."""

import ast
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

import grimp
import pytest

ROOT = Path(__file__).parents[2]


def test_the_modules_can_be_put_in_order():
    packages = "holdfast", "holdfast_executor", "holdfast_cli", "holdfast_playground"
    graph = grimp.build_graph(*packages, cache_dir=None)
    imports = {name: graph.find_modules_directly_imported_by(name) for name in graph.modules}
    order = list(TopologicalSorter(imports).static_order())  # its error names the circle
    assert order.index("holdfast.core.core") < order.index("holdfast.daemon.main")


def imports_below(folder: Path) -> dict[Path, set[Path]]:
    """Return the files that each file imports, with the `__init__` of each package on the way.

    grimp sees only packages, but the scripts of a service import the files beside them.
    """
    files = set(folder.rglob("*.py"))
    return {file: (imported_by(file) & files) - {file} for file in files}


def imported_by(file: Path) -> set[Path]:
    """Return every path that an import in the file can mean."""
    roots = [each for each in file.parents if not (each / "__init__.py").exists()]
    roots.append(ROOT / "services/shared")
    found = set()
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.Import):
            starts, names = roots, [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            starts = [file.parents[node.level - 1]] if node.level else roots
            names = [f"{node.module or ''}.{alias.name}".lstrip(".") for alias in node.names]
        elif isinstance(node, ast.Call) and ast.unparse(node.func).endswith("import_module"):
            starts, names = roots, [str(getattr(node.args[0], "value", "computed"))]
        else:
            continue
        for start in starts:
            for name in names:
                path = start
                for part in name.split("."):
                    path /= part
                    found |= {path.with_suffix(".py"), path / "__init__.py"}
    return found


@pytest.mark.parametrize(
    ("folder", "first", "later"),
    [
        ("services", "postgres/standby/rules.py", "postgres/standby/keeper.py"),
        ("scheduler/holdfast/agent", "backup/rules/work.py", "backup/main.py"),
    ],
)
def test_the_files_that_run_on_agents_can_be_put_in_order(folder, first, later):
    imports = imports_below(ROOT / folder)
    TopologicalSorter(imports).prepare()  # its error names the circle
    assert ROOT / folder / first in imports[ROOT / folder / later]


@pytest.mark.parametrize(
    "files",
    [
        {"a.py": "import b", "b.py": "def f():\n    from a import g"},
        {"a.py": "import b", "b.py": "if TYPE_CHECKING:\n    import a"},
        {"a.py": "import b", "b.py": "def f():\n    import_module('a')"},
        {"a.py": "import p.b", "p/__init__.py": "import a", "p/b.py": ""},
        {"p/__init__.py": "", "p/a.py": "from . import b", "p/b.py": "from p.a import f"},
    ],
)
def test_a_planted_circle_is_found(tmp_path, files):
    (tmp_path / "p").mkdir()
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    with pytest.raises(CycleError):
        TopologicalSorter(imports_below(tmp_path)).prepare()
