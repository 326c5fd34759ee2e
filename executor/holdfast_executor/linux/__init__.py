"""Mounts, processes, descriptors and free space on Linux. Every program for agents contains it."""
