"""The programs of ready-made services, as an instance on an agent runs them."""

import importlib
from collections.abc import Callable
from types import ModuleType

import pytest

Program = Callable[[str, str], ModuleType]


@pytest.fixture
def program(monkeypatch: pytest.MonkeyPatch) -> Program:
    """Import a program of a service by both names, with the variables of instance 1."""
    for name, value in {
        "POD_INSTANCE": "node-1",
        "POD_INSTANCE_INDEX": "1",
        "MESOS_CONTAINER_IP": "127.0.0.1",
        "POD_PEERS": "node-0=10.0.0.5,node-2=10.0.0.7",
    }.items():
        monkeypatch.setenv(name, value)
    importlib.import_module("instance")  # it keeps these variables, for all tests
    return lambda service, name: importlib.import_module(
        f"holdfast.ready_made.services.{service}.{name}"
    )
