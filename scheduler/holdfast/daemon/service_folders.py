"""Reads the definitions of a framework's services from the folder of `--rebuild-services`."""

from itertools import combinations
from os.path import lexists
from pathlib import Path

from holdfast.core.framework.config import Framework
from holdfast.core.framework.guard import share_task_ids_or_role
from holdfast.core.placement.owner import required_roles
from holdfast.engine.exit import EXIT_BAD_INPUT, Fatal
from holdfast.inputs.env_file import read_env_file
from holdfast.inputs.problems import InputError, Problem, Warn
from holdfast.service.admission.admit import Source, require_admission
from holdfast.service.hosted import Hosted
from holdfast.service.load import loads, open_file
from holdfast.service.model import ServiceSpec
from holdfast.service.problems import ServiceError
from holdfast.service.redact import without_login
from holdfast.service.runtimes import runtime_variables
from holdfast.service.settings.staying import undecided, why_undecided

SVC_YML, VARIABLES = "svc.yml", "service.env"


def read_services(
    folder: Path, framework: Framework, warn: Warn
) -> list[tuple[Hosted, ServiceSpec]]:
    """Return the service in each folder of `folder`, as `holdfast service add` would store it.

    Raises Fatal if one cannot be read, or if two cannot be told apart in Mesos.
    """
    try:
        folders = sorted(p for p in folder.iterdir() if p.is_dir() and not p.name.startswith("."))
        # The ready-made services take templates from `shared`, which is no service.
        folders = [p for p in folders if p.name != "shared" or (p / SVC_YML).exists()]
        if (folder / SVC_YML).exists():
            raise _bad(folder, f"expected a folder for each service, found {SVC_YML} itself")
        services = {each: _service(each, framework, warn) for each in folders}
    except OSError as error:
        raise _bad(folder, f"{error.filename} cannot be read: {error.strerror}") from error
    except (InputError, ServiceError) as error:
        raise _bad(folder, str(error)) from error
    for (one, (_, spec)), (other, (_, its)) in combinations(services.items(), 2):
        if share_task_ids_or_role(spec, its, required_roles(its)):
            why = f"{one} and {other} have the same service, or share a role; remove one"
            raise _bad(folder, why)
    return list(services.values())


def _service(folder: Path, framework: Framework, warn: Warn) -> tuple[Hosted, ServiceSpec]:
    text, read_file = open_file(folder / SVC_YML)
    given = read_env_file(folder / VARIABLES, warn) if lexists(folder / VARIABLES) else {}
    variables = {
        "FRAMEWORK_ZOOKEEPER": framework.zookeeper,
        "FRAMEWORK_PRINCIPAL": framework.principal,
        "FRAMEWORK_USER": framework.user,
        **runtime_variables(framework.runtimes),
        **without_login(given)[0],
    }
    files: dict[str, str] = {}

    def read_template(name: str) -> str:
        files[name] = read_file(name)
        return files[name]

    source = str(folder / SVC_YML)
    read = loads(
        text,
        source=source,
        read_template=read_template,
        environment=variables,
        warn=warn,
        in_use=True,
    )
    if names := undecided(text, variables):
        raise ServiceError(source, [Problem(0, "", why_undecided(names))])
    hosted = Hosted(read.name, text, variables, files)
    spec = framework.parse_hosted_service(hosted, in_use=True)
    require_admission(spec, None, Source.FILE, framework.policy)
    return hosted, spec


def _bad(folder: Path, why: str) -> Fatal:
    return Fatal(f"--rebuild-services {folder}: {why}\nNothing was changed", EXIT_BAD_INPUT)
