"""The clients that use the gateway during a round."""
