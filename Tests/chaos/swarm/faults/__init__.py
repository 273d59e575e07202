"""The operations and disruptions of a round."""
