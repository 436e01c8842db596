"""The benchmark of each feature of durable functions through each interface."""
