"""Measures what operators wait for. README.md has the method, and says how to add a benchmark."""
