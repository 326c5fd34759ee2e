"""Chooses and provides the Mesos of a cluster: a released library, or installed programs."""

import os
from dataclasses import replace
from pathlib import Path
from typing import Final

from holdfast_playground import programs, requirements
from holdfast_playground.errors import PlaygroundError
from holdfast_playground.library import NEWEST, library, release
from holdfast_playground.programs import Programs
from holdfast_playground.spec import ClusterSpec

VERSION_VARIABLE: Final = "HOLDFAST_PLAYGROUND_MESOS_VERSION"
PROGRAMS_VARIABLE: Final = "HOLDFAST_PLAYGROUND_MESOS_PROGRAMS"


def with_defaults(spec: ClusterSpec) -> ClusterSpec:
    """Return the settings with the Mesos of the environment, unless they name one themselves.

    Raises PlaygroundError.
    """
    if spec.mesos_version or spec.mesos_programs:
        return spec
    version = os.environ.get(VERSION_VARIABLE) or None
    directory = os.environ.get(PROGRAMS_VARIABLE) or None
    try:
        return replace(spec, mesos_version=version, mesos_programs=directory)
    except PlaygroundError as error:
        raise PlaygroundError(
            f"{error} Check the variables {VERSION_VARIABLE} and {PROGRAMS_VARIABLE}."
        ) from error


def installed(spec: ClusterSpec) -> Programs | None:
    """Return the programs that the settings name; None for a library. Raises PlaygroundError."""
    return programs.find(Path(spec.mesos_programs)) if spec.mesos_programs else None


def supports_cgroups_v2(found: Programs | None) -> bool:
    """Return whether these programs support cgroups v2. No released library does."""
    return found is not None and found.supports_cgroups_v2


def provide_library(spec: ClusterSpec) -> str:
    """Return the path of the library, which may be downloaded; "" if the cluster needs none.

    Raises PlaygroundError if Debian packages are missing.
    """
    if spec.mesos_programs:
        requirements.check(None)
        return ""
    version = spec.mesos_version or NEWEST
    requirements.check(version)
    return str(library(distribution=release(version)))
