"""The benchmark of the web UI."""
