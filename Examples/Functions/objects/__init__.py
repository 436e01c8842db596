"""Programs with objects. README.md describes them."""
