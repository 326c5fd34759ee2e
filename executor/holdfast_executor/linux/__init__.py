"""Reads mounts, processes and free space from Linux. Every program for agents contains it."""
