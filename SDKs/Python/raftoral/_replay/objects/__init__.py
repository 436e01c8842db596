"""Objects within runs: the call that holds a key, and the calls that a function makes."""
