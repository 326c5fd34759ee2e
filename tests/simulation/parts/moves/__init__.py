"""Simulates moves: instances write, agents copy, and operators move them meanwhile."""
