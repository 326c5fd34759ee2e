"""What the executor does with the volumes in its sandbox."""
