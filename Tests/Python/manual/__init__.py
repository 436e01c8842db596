"""The manual's tutorials, examples and commands, run as written."""
