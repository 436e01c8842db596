// Decides which failures of workflow tasks the server hears of.

// The runs whose failures a worker remembers. Of further runs, it reports only first attempts.
export const STALLED_RUN_COUNT_MAX = 10_000;
// After this long, a run makes room for another one.
export const STALL_MEMORY_MILLISECONDS = 3_600_000;

/**
 * The server repeats a failed task at once, so later attempts are left to time out, which paces them.
 * Each worker still reports one of them an hour: diagnosis shows the last report, and a deploy may have changed the cause.
 */
export class Stalls {
  private readonly reportTimes = new Map<string, number>();

  takesReport(runId: string, attempt: number, now: number): boolean {
    for (const [oldest, time] of this.reportTimes) {
      if (now - time < STALL_MEMORY_MILLISECONDS) break;
      this.reportTimes.delete(oldest);
    }
    if (this.reportTimes.has(runId) || this.reportTimes.size >= STALLED_RUN_COUNT_MAX) return attempt <= 1;
    this.reportTimes.set(runId, now);
    return true;
  }
}
