"""The web UI in Chromium."""
