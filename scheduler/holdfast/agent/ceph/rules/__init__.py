"""The rules for a pool of replicated volumes, and the steps of agents and schedulers there.

Nothing here does input or output: the steps work on the interfaces of `ports`, which Ceph and the
simulation implement. These modules are installed on agents, so Python 3.8 and the standard library
are all they have.
"""
