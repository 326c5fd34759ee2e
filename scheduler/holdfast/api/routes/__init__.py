"""A module for each resource, with its routes, the shapes of its answers and their examples."""
