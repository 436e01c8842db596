"""The Makefile, the scripts, and the layout of these tests."""
