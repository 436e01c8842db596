// Names that the SDKs and the server agree on.

/** The signal that stores a batch of a stream. */
export const STREAM_SIGNAL = "raftoral/stream";
/** The header that keeps a run's first workflow task from the workers of 0.5.0. */
export const FORMAT_HEADER = "raftoral-format-2";
/** In the identity of a step's result, the number of its batches follows this. It shows a reader that the last ones are lost. */
export const BATCH_COUNT_MARK = " batches=";
