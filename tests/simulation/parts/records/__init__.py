"""The records are rebuilt, or exchanged for an older copy, at any moment of a run."""
