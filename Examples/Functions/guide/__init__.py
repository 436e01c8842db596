"""The examples of the guide in docs/functions: one module for each page."""
