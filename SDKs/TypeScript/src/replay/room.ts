// The bytes that a history still has room for. A server terminates a run at the limit, without compensation.

/** A run stops at this part of its history's limits. */
export const HISTORY_SHARE_MAX = 0.95;
// A result of up to this size is never held back, so that compensations can end.
const SMALL_BYTE_COUNT = 1 << 10;

export class Room {
  /** Of the history, at the start of the last workflow task. */
  byteCount = 0;
  private largestByteCount = 0;
  private reportedByteCount = 0;
  /** The results that this worker has reported, and that the run has not read yet. */
  private reported?: Map<object, number>;

  /** Takes room for the result of a step, unless that would overrun the history. */
  take(step: object, byteCount: number, byteCountMax: number): boolean {
    if (byteCount <= SMALL_BYTE_COUNT) return true;
    this.release(step, byteCount);
    if (this.byteCount + this.reportedByteCount + byteCount > HISTORY_SHARE_MAX * byteCountMax) return false;
    this.reported ??= new Map();
    this.reported.set(step, byteCount);
    this.reportedByteCount += byteCount;
    return true;
  }

  /** Says that the size of the history includes this result. */
  release(operation: object, byteCount: number): void {
    this.largestByteCount = Math.max(this.largestByteCount, byteCount);
    this.reportedByteCount -= this.reported?.get(operation) ?? 0;
    this.reported?.delete(operation);
  }

  /** The size of the history if so many results arrive, each as large as the largest so far. */
  expected(resultCount: number): number {
    return this.byteCount + resultCount * this.largestByteCount;
  }
}
