"""Volumes: which are nearly full, how they grow and shrink, and when they are destroyed.

Orders and rules record the size that a volume is to have, and why its instance restarts. The plan
`recovery` stops it when its turn comes, and the offer evaluator changes the size before it starts.
"""
