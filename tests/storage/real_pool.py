"""Runs the contract of pools on Ceph. It needs the system's Python: CONF KEYRING SERVICE."""

import sys

import rbd

from holdfast.agent.ceph.connection import Connection
from holdfast.agent.ceph.images import ManagedCephPool
from tests.simulation.parts.replicated import pool_contract


def connect():
    return Connection(sys.argv[1], "holdfast", "holdfast", sys.argv[2])


class Client:
    def __init__(self, image):
        self.link = connect()
        self.image = rbd.Image(self.link.objects, image)
        self.address = ManagedCephPool(self.link).watchers(image)[
            self.link.cluster.get_instance_id()
        ]

    def write(self, data):
        try:
            self.image.write(data, 0)
            self.image.flush()
        except rbd.ConnectionShutdown:
            return False
        return True

    def read(self, length):
        return self.image.read(0, length)

    def close(self):
        try:
            self.image.close()
        except rbd.ConnectionShutdown:
            print("it was blocked")


if __name__ == "__main__":
    pool_contract.check_all(ManagedCephPool(connect()), Client, sys.argv[3])
    print("all checks have passed")
