"""Shows that no decision depends on the words of a message."""
