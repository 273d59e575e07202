"""Tests random combinations of features under random faults. docs/internals/swarm.md describes it."""
