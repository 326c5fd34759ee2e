"""Manages replicated volumes: images in Ceph that any agent can attach.

Ceph keeps several copies of each image, so an instance such as `db-0` can start on another agent
with its data. Three terms occur in all modules of this folder:

- A *storage class*, or just *storage*, is the operator's name for one Ceph pool.
- A *claim* is a small object in the pool, next to each image. It says who owns the volume, and
  which launch may write to it. The claims outlast the scheduler's records in ZooKeeper.
- An *epoch* numbers the launches of an instance. The claim has the epoch of the last launch.

Begin with `supply.py`, which gives an instance its volumes, and `runner.py`, which sends the
requests to Ceph. This folder only decides. The fencing that makes a second writer impossible is in
`holdfast.agent.ceph.rules`, and runs on the agent.
"""
