"""Namespaces, with their quotas and limits."""
