"""Describes long work that is under way: how far it is, its rate, and the time left."""
