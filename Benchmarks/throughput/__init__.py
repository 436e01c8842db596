"""Benchmarks of the rate and the latency of workflows."""
