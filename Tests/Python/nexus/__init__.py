"""Nexus operations, callbacks and calls to URLs."""
