"""`holdfast drill`: runs failure drills, and writes their reports."""
