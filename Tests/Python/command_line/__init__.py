"""The commands, flags and settings of `raftoral`."""
