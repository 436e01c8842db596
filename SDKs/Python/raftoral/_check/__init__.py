"""The check of changed code before a deploy."""
