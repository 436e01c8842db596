"""Temporal's API, against its SDK, its command line and its server."""
