"""A clean sample of each kind of file, its reader, and what that must return."""

from collections.abc import Callable
from dataclasses import dataclass

from holdfast.api.auth import credentials_file
from holdfast.backup.repositories import BadRepositories, read_repositories
from holdfast.inputs import limits
from holdfast.inputs.env_file import read_env_file
from holdfast.inputs.problems import InputError
from holdfast.notify.routes import BadRoutes, read_routes
from holdfast.service.load import load
from holdfast.service.problems import ServiceError
from holdfast_cli.start.dcos_package import PackageError, read_options

REFUSALS = (
    BadRepositories,
    BadRoutes,
    credentials_file.BadCredentials,
    InputError,
    PackageError,
    ServiceError,
)
DIGEST = "a" * 64


@dataclass
class Kind:
    text: str
    reader: Callable
    result: object
    limit: limits.Limit

    def read(self, folder, content):
        (folder / "file").write_bytes(content.encode() if isinstance(content, str) else content)
        return self.reader(folder / "file")


def _service(path):
    return [(pod.type, pod.count, pod.tasks[0].cmd) for pod in load(path, {"N": "2"}).pods]


def _tokens(path):
    return [(each.name, each.expires) for each in credentials_file.read(path).tokens.values()]


def _routes(path):
    found = read_routes(path)
    return found.after, [(each.name, each.address) for each in found.routes]


def _repositories(path):
    path.with_name("a.env").write_text("RESTIC_PASSWORD=x\n")
    return [(each.name, str(each.path)) for each in read_repositories(path).repositories]


def _repository_password(path):
    file = path.with_name("repositories.yml")
    file.write_text(f"repositories: {{a: {{url: /b, env-file: {path.name}}}}}")
    return read_repositories(file).named("a").environment["RESTIC_PASSWORD"]


def _webhook(path):
    file = path.with_name("notify.yml")
    file.write_text(f"routes: {{a: {{webhook-file: {path.name}}}}}")
    return read_routes(file).routes[0].address


YAML = {
    "svc.yml": Kind(
        "name: db\npods:\n  no:\n    count: {{N}}\n    tasks:\n      007:\n        goal: RUNNING\n"
        "        cmd: echo é\n        cpus: 1\n",
        _service,
        [("no", 2, "echo é")],
        limits.DEFINITION,
    ),
    "credentials": Kind(
        f"tokens:\n  007:\n    sha256: {DIGEST}\n    role: operator\n    expires: 2027-01-31\n"
        f"  no:\n    sha256: {'0' * 64}\n    role: read-only # é\n",
        _tokens,
        [("007", 1801353600), ("no", None)],
        limits.SETTINGS,
    ),
    "notifications": Kind(
        "routes:\n  no:\n    webhook: http://127.0.0.1/é\nafter: 2m\n",
        _routes,
        (120, [("no", "http://127.0.0.1/é")]),
        limits.SETTINGS,
    ),
    "repositories": Kind(
        "repositories:\n  007:\n    url: /é\n    env-file: a.env\n",
        _repositories,
        [("007", "/é")],
        limits.SETTINGS,
    ),
}
OPTIONS = Kind(
    '{\n  "service": {\n    "name": "é"\n  }\n}\n',
    lambda path: read_options(path).value,
    {"service": {"name": "é"}},
    limits.PACKAGE,
)
KINDS = {
    **YAML,
    "options": OPTIONS,
    "variables": Kind("A=3\n# a\nB='é'\n", read_env_file, {"A": "3", "B": "é"}, limits.VARIABLES),
    "env-file": Kind("RESTIC_PASSWORD=é\nA=b\n", _repository_password, "é", limits.VARIABLES),
    "webhook-file": Kind("http://127.0.0.1/é\n", _webhook, "http://127.0.0.1/é", limits.PASSWORD),
}
