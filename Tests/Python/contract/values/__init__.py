"""A value means the same in each language."""
