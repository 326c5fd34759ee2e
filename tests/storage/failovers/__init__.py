"""Fails real servers over, on real Mesos and real Ceph, while clients write to them."""
