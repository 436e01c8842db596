"""The instructions that a node executes for each operation."""
