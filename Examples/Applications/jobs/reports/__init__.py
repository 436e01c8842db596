"""A job queue with limits by customer."""
