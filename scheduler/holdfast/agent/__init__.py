"""The programs that run on agents beside the executor: backups, and the driver for Ceph.

They have only Python 3.8 and the standard library. The core imports only their `rules`.
"""
