"""Nodes that found, join and leave a cluster."""
