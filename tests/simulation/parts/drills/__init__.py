"""Failure drills in the simulation."""
