"""The storage program: the ports of `agent.ceph.rules` on Ceph RBD.

It is installed on agents, so it has Python 3.8, the standard library, and Ceph's bindings. Only
`connection`, `pool` and `images` import those, and they are loaded where they are needed: an
unmount, and calls for other drivers, work without them.
"""
