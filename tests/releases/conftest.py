"""Tests that run a release need a real cluster."""

from holdfast_playground.fixtures import cluster_factory

__all__ = ["cluster_factory"]
