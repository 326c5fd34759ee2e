"""The program that backs up and restores. A launch runs `download`, and then `main`."""
