"""Locks, fetches and copies programs of conda-forge. Builds and the playground use this package."""
