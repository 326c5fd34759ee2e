"""The help: groups of commands, summaries and examples."""
