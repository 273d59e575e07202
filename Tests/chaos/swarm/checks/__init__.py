"""The checks after each round. They are the same for all combinations of features."""
