"""Nodes in production: packages, Compose, Helm, systemd, metrics and logs."""
