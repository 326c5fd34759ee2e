"""Installs the package `pymesos` for frameworks that import it: `pip install . ./pymesos`.

It lists no requirement, because `holdfast-mesos` comes from this checkout, not from an index.
"""

from setuptools import setup

setup(
    name="holdfast-pymesos",
    version="1.0",
    description="Frameworks written for pymesos, on Holdfast's connection to Mesos",
    python_requires=">=3.14",
    packages=["pymesos"],
)
