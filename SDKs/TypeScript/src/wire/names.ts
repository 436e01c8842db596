// Names that the SDKs and the server agree on.

/** The signal that stores a batch of a stream. */
export const STREAM_SIGNAL = "raftoral/stream";
/** Marks each start of an app's own function. Only workers that read history format 2 get such a run, and it may get references. */
export const FORMAT_HEADER = "raftoral-format-2";
/** In the identity of a step's result, the number of its batches follows this. It shows a reader that the last ones are lost. */
export const BATCH_COUNT_MARK = " batches=";
/** The signal that brings a call its key and the state, and the marker that replaces the state. */
export const STATE_NAME = "raftoral/state";
/** The header with the objects whose keys the waiting ancestors of a run hold. */
export const HELD_HEADER = "raftoral-held";
/** The header that delays a child call, in milliseconds. */
export const DELAY_HEADER = "raftoral-delay";
/** The cluster refuses each reset to before a call with this header, and lets no other run with the same keys join it. */
export const SAGA_HEADER = "raftoral-saga";
