"""Machines that are cloned with their disks."""
