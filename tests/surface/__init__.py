"""Collects the public surface of Holdfast and compares it with that of each release.

The collector runs with the Python of any release, so it imports nothing from Holdfast by the name
of a module, except the command line. It starts the real scheduler against stand-ins for ZooKeeper
and Mesos, and looks from the outside. docs/testing.md describes its use.
"""
