"""A scheduler on the real wire, with more agents than a machine can run."""
