"""Names that the SDKs and the server agree on."""

# The signal that stores a batch of a stream.
STREAM_SIGNAL = "raftoral/stream"
# The signal that brings a call the state of its object, and the marker that replaces it.
STATE_NAME = "raftoral/state"
# Marks each start of an app's own function. Only workers that read history format 2 get such a run, and it may get references.
FORMAT_HEADER = "raftoral-format-2"
# In the identity of a step's result, the number of its batches follows this. It shows a reader that the last ones are lost.
BATCH_COUNT_MARK = " batches="
