"""Counts how many spans of time overlap."""


def most_at_once(spans):
    """A span may begin in the millisecond in which another one ends, and one without a length does not count."""
    running, most = 0, 0
    for _, change in sorted(point for begin, end in spans for point in ((begin, 1), (end, -1))):
        running += change
        most = max(most, running)
    return most
