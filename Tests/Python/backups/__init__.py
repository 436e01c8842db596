"""Backups, archives, standbys, cold storage and recovery."""
