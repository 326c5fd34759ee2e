"""Finds each operation on a path in the source of the programs that run on agents."""

import ast
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parents[3]
PROGRAMS = {
    "executor": ROOT / "executor/holdfast_executor",
    "agent": ROOT / "scheduler/holdfast/agent",
}
THE_MODULE = "executor/safe_files.py"


def _words(text: str) -> frozenset[str]:
    return frozenset(text.split())


OS_WITHOUT_PATHS = _words("""
    _exit close closerange confstr cpu_count defpath devnull dup dup2 environ environb fchdir fchmod
    fchown fdatasync fork fsdecode fsencode fspath fstat fstatvfs fsync ftruncate get_blocking
    get_exec_path get_terminal_size getcwd getegid getenv geteuid getgid getgroups getpgid getpgrp
    getpid getppid getsid getuid isatty kill killpg lseek major makedev memfd_create minor nice
    openpty pipe pipe2 posix_fadvise posix_fallocate pread pwrite read readv sched_getaffinity
    set_blocking set_inheritable setgid setgroups setpgid setpriority setsid setuid strerror sysconf
    tcgetpgrp umask uname urandom wait4 waitid waitpid write writev curdir pardir pathsep sep
    stat_result statvfs_result path
""")
"""What `os` has for descriptors and processes. Each other function counts as an operation."""
ONLY_METADATA = frozenset(("stat", "lstat", "statvfs", "access", "readlink"))
"""Like the functions of `os.path`, these open nothing and change nothing."""
MODULES = ("shutil", "tempfile", "glob", "fileinput", "linecache", "dbm", "shelve", "sqlite3")
"""Each function of these takes a path."""
FUNCTIONS = _words("""
    open io.open io.FileIO codecs.open gzip.open gzip.GzipFile bz2.open bz2.BZ2File lzma.open
    lzma.LZMAFile tarfile.open tarfile.TarFile tarfile.is_tarfile zipfile.ZipFile zipfile.is_zipfile
    subprocess.run subprocess.Popen subprocess.call subprocess.check_call subprocess.check_output
    subprocess.getoutput subprocess.getstatusoutput
    holdfast_executor.linux.descriptors.folder_fd
    holdfast.agent.backup.container.mount holdfast.agent.backup.container.show
    holdfast.agent.backup.commands.remove
""")
"""Other programs count too, and so do our own functions that only pass a path on."""
METHODS = _words("""
    open openat read_text read_bytes write_text write_bytes mkdir rmdir unlink rename touch chmod
    lchmod chown iterdir glob rglob symlink_to hardlink_to link_to extract extractall mount umount2
""")
"""Of `Path`, of archives, and of the C library. The source does not tell an object's type."""
OF_THE_KERNEL = ("/proc", "/sys", "/dev")
LEAVE_PROC = ("/root", "/cwd", "/fd/", "/exe", "/map_files", "/shm")
"""These parts of a path lead from the kernel's files to those of a process."""


class Operation(NamedTuple):
    """`place` is the file and the function, as in `executor/output.py make_fifo`."""

    place: str
    line: int
    text: str


def all_operations() -> list[Operation]:
    found = []
    for name, folder in PROGRAMS.items():
        for file in sorted(folder.rglob("*.py")):
            found += operations_in(file.read_text(), f"{name}/{file.relative_to(folder)}")
    return [each for each in found if not each.place.startswith(f"{THE_MODULE} ")]


def operations_in(source: str, file: str) -> list[Operation]:
    """Return the operations, except those that the source itself shows to be harmless."""
    tree = ast.parse(source)
    return list(_Finder(file, _imported_names(tree)).walk(tree, "(module)", frozenset()))


def _imported_names(tree: ast.AST) -> dict[str, str]:
    names = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            names |= {each.asname: each.name for each in node.names if each.asname}
        elif isinstance(node, ast.ImportFrom):
            names |= {each.asname or each.name: f"{node.module}.{each.name}" for each in node.names}
    return names


class _Finder:
    def __init__(self, file: str, imported: dict[str, str]) -> None:
        self._file = file
        self._imported = imported

    def walk(self, node: ast.AST, function: str, pinned: frozenset[str]) -> Iterator[Operation]:
        """`pinned` are the variables that `safe_files.pinned` has set for this block."""
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            function = node.name
        if isinstance(node, ast.With):
            pinned |= {
                item.optional_vars.id
                for item in node.items
                if isinstance(item.optional_vars, ast.Name)
                and self._is_call_of(item.context_expr, "holdfast_executor.safe_files.pinned")
            }
        children = list(ast.iter_child_nodes(node))
        if isinstance(node, ast.Call) and self._takes_path(node.func, is_called=True):
            if not self._is_harmless(node, pinned):
                yield Operation(f"{self._file} {function}", node.lineno, ast.unparse(node))
            children = [*ast.iter_child_nodes(node.func), *node.args, *node.keywords]
        elif isinstance(node, ast.Name | ast.Attribute) and self._takes_path(node, is_called=False):
            yield Operation(f"{self._file} {function}", node.lineno, ast.unparse(node))
        types = [getattr(node, field, None) for field in ("annotation", "returns")]
        for child in children:
            if child not in types:
                yield from self.walk(child, function, pinned)

    def _name(self, node: ast.AST) -> str:
        first, dot, rest = ast.unparse(node).partition(".")
        return self._imported.get(first, first) + dot + rest

    def _is_call_of(self, node: ast.AST, *names: str) -> bool:
        return isinstance(node, ast.Call) and self._name(node.func) in names

    def _takes_path(self, node: ast.AST, is_called: bool) -> bool:
        name = self._name(node)
        module, _, last = name.rpartition(".")
        if module in ("os", "posix"):
            return (
                last.islower()
                and last != "__file__"
                and last not in OS_WITHOUT_PATHS | ONLY_METADATA
            )
        if name in FUNCTIONS or (module in MODULES and last != "copyfileobj"):
            return True
        return is_called and isinstance(node, ast.Attribute) and last in METHODS

    def _is_harmless(self, call: ast.Call, pinned: frozenset[str]) -> bool:
        """Return whether it works on what is open already, or on a file of the kernel."""
        name = self._name(call.func)
        takes_one = name.rpartition(".")[2] not in ("mount", "show", "rename", "replace", "link")
        if isinstance(call.func, ast.Attribute) and self._is_call_of(
            call.func.value, "pathlib.Path"
        ):
            call = call.func.value
        elif name not in FUNCTIONS and not name.startswith("os."):
            return False
        paths = call.args[: 1 if takes_one else 2]
        return bool(paths) and all(self._is_harmless_path(path, pinned) for path in paths)

    def _is_harmless_path(self, path: ast.expr, pinned: frozenset[str]) -> bool:
        if isinstance(path, ast.Name):
            return path.id in pinned
        if self._is_call_of(path, "os.open", "holdfast_executor.safe_files.open_own"):
            return True  # `os.open` is an operation of its own
        if self._name(path) == "os.devnull":
            return True
        parts = path.values if isinstance(path, ast.JoinedStr) else [path]
        text = "".join(str(each.value) if isinstance(each, ast.Constant) else "?" for each in parts)
        return text.startswith(OF_THE_KERNEL) and not any(part in text for part in LEAVE_PROC)
