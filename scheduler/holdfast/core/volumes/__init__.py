"""The orders on volumes of both kinds: grow, shrink, destroy, forget, shred and give back.

Orders and rules record the size that a volume is to have, and why its instance restarts. The plan
`recovery` stops it when its turn comes, and the offer evaluator changes the size before it starts.
"""
