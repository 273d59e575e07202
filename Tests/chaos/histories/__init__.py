"""Clients that record each request with its times, and the checks of these histories."""
