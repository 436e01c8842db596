"""Messages and connections. Nothing here knows what a function is, or what a payload holds."""
