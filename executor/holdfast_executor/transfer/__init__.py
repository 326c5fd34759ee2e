"""The two ends of a move, which copy volumes from one agent to another and prove them equal."""
