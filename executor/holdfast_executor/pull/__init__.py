"""Gets a task's image onto the agent's disk, also if it needs a login or has an OCI manifest."""
