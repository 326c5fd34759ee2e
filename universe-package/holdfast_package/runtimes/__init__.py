"""Builds the runtimes: archives of programs that run in any folder, on x86-64 with glibc 2.17."""
