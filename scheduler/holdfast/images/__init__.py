"""Asks registries for the digests, configs and signatures of images, and runs the scanner.

Its results go into the definition before the core sees that. No launch needs anything from here.
"""
