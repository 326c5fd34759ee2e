"""Replicated volumes: a storage cluster keeps their copies, and any agent can attach them.

What makes a second writer impossible is in `holdfast.agent.ceph.rules`, and runs on the agent.
"""
