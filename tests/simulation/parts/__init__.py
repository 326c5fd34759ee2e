"""One folder for each capability that a part adds to the simulated world."""
