"""State stores and logs, on disks that are full, slow or damaged."""
