"""Clusters under load while nodes are killed or cut off."""
