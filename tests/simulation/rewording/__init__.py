"""Shows that no decision depends on the words of a message; docs/testing.md describes how."""
