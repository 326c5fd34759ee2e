"""Simulates replicated volumes: a storage, the drivers of agents, and instances that write."""
