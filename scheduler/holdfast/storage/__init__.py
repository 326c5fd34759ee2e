"""Connects the steps of `core.storage` with Ceph.

`classes` reads the operator's file. `program` packs the folder `ceph` into the one file that is the
volume driver on agents, and that carries out a scheduler's requests.
"""
