"""The scheduler's side of Ceph: storage classes, and requests to the program `agent.ceph`."""
