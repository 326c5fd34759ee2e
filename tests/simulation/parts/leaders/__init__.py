"""Services with a leader in the simulation: the order of stops, and switchovers."""
