"""What history format 2 adds to plain JSON, so that a value comes back as it was stored."""
