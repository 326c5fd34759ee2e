"""Keeps scripts and schedulers of earlier releases working with this command line.

`names` has the commands, options and keys of earlier releases, `schedulers` talks to their API.
The upgrade notes list what cannot be kept. tests/surface compares with each release.
"""
