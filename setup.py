"""One distribution, `holdfast-mesos`: scheduler, executor, command line and playground."""

import pathlib
import re

from setuptools import find_packages, setup

ROOT = pathlib.Path(__file__).parent
SOURCES = {
    "holdfast": "scheduler",
    "holdfast_executor": "executor",
    "holdfast_cli": "cli",
    "holdfast_playground": "playground",
}
VERSION = re.search(
    r'__version__ = "([^"]+)"', (ROOT / "scheduler/holdfast/__init__.py").read_text()
)
assert VERSION
TESTED = dict(
    line.split("==") for line in (ROOT / "constraints.txt").read_text().split() if "==" in line
)


def tested(*names: str) -> list[str]:
    """Require at least the tested versions: older ones may have known vulnerabilities."""
    return [f"{name}>={TESTED[name]}" for name in names]


setup(
    name="holdfast-mesos",  # `holdfast` in the Python Package Index is another project
    version=VERSION.group(1),
    description="Runs stateful services on Apache Mesos and DC/OS, next to their data",
    long_description=(ROOT / "README.md").read_text(),
    long_description_content_type="text/markdown",
    python_requires=">=3.14",
    packages=[
        name
        for top, folder in SOURCES.items()
        for name in [top, *(f"{top}.{sub}" for sub in find_packages(f"{folder}/{top}"))]
    ],
    package_dir={top: f"{folder}/{top}" for top, folder in SOURCES.items()},
    package_data={
        **{top: ["py.typed"] for top in SOURCES},
        "holdfast.api.page": ["files/*"],
        "holdfast.ready_made": ["services/*/*", "services/*/*/*.py"],
        "holdfast.runtimes": ["start.sh"],
        "holdfast_cli.help": ["examples.txt"],
        "": ["*.lock.json"],
    },
    install_requires=tested(
        "addict",
        "argon2-cffi",
        "click",
        "cronsim",
        "cryptography",
        "dnslib",  # `holdfast dns`
        "fastapi",
        "h11",
        "immutables",
        "jsonschema",  # `holdfast import`
        "kazoo",
        "orjson",
        "python-multipart",
        "prometheus_client",
        "pydantic",
        "PyJWT",
        "PyYAML",
        "pyre2",
        "requests",
        "rich",
        "sortedcontainers",
        "sse-starlette",
        "sseclient-py",
        "starlette",
        "structlog",
        "tzdata",  # the schedule of drills, on a machine without time zones
        "urllib3",
        "uvicorn",
        "wsproto",
    ),
    extras_require={
        "notify": tested("apprise"),
        "package": tested("pex", "py-rattler", "pyelftools"),
        "playground": tested("psutil", "py-rattler", "pyelftools", "pypi-simple"),
        "test": tested(
            "aiosmtpd",
            "apprise",
            "axe-core-python",
            "build",
            "cloudevents",
            "greenlet",  # suspends the steps of backups in the simulation
            "grpcio",  # a CSI plugin
            "httpx2",
            "hypothesis",
            "import-linter",
            "kafka-python",  # the clients of services/kafka
            "minio",  # the client of services/seaweedfs
            "markdown-it-py",
            "mkdocs-material",
            "mypy",
            "nats-py",  # the client of services/nats
            "pex",
            "pika",  # the client of services/rabbitmq
            "psutil",
            "psycopg",  # the client of PostgreSQL; the next one has libpq for it
            "psycopg-binary",
            "py-rattler",
            "pyelftools",
            "PyMySQL",  # the client of services/mariadb-galera
            "pypi-simple",
            "pytest",
            "pytest-timeout",
            "pytest-xdist",
            "redis",
            "ruff",
            "schemathesis",
            "selenium",
            "sortedcontainers-stubs",
            "standardwebhooks",
            "types-PyMySQL",
            "types-PyYAML",
            "types-psutil",
            "types-requests",
        ),
    },
    entry_points={
        "console_scripts": [
            "holdfast=holdfast_cli.main:main",
            "holdfast-scheduler=holdfast.daemon.main:main",
        ]
    },
)
