"""Clusters with several workflow groups, and namespaces that move or spread."""
