"""The part of the simulation with several services in one framework."""
