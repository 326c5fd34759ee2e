"""Runs the commands of a pod with an image in containers, which the agent starts."""
