"""Benchmarks of large states: growth, copies, archives and imports."""
