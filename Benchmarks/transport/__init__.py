"""Benchmarks of gRPC and HTTP."""
