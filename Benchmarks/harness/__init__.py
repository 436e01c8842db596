"""What all benchmarks share: nodes, load generators and tables."""
