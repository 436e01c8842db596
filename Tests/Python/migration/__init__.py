"""Imports from Temporal's server, and exports."""
