"""Checks before each task that its volumes are the right ones, and keeps their stamps current."""
