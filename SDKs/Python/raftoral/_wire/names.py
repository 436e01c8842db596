"""Names that the SDKs and the server agree on."""

# The signal that stores a batch of a stream.
STREAM_SIGNAL = "raftoral/stream"
# The signal that brings a call the state of its object, and the marker that replaces it.
STATE_NAME = "raftoral/state"
# The header that keeps a run's first workflow task from the workers of 0.5.0.
FORMAT_HEADER = "raftoral-format-2"
# In the identity of a step's result, the number of its batches follows this. It shows a reader that the last ones are lost.
BATCH_COUNT_MARK = " batches="
