"""Benchmarks of Raft groups."""
