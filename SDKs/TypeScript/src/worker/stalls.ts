// Decides which failures of workflow tasks the server hears of.

// The runs whose failures a worker remembers. Of further runs, it reports only first attempts.
const STALLED_RUN_COUNT_MAX = 10_000;

/**
 * The server repeats a failed task at once, so later attempts are left to time out, which paces them.
 * Each worker still reports one of them: diagnosis shows the last report, and a deploy may have changed the cause.
 */
export class Stalls {
  private readonly runIds = new Set<string>();

  takesReport(runId: string, attempt: number): boolean {
    if (this.runIds.has(runId) || this.runIds.size >= STALLED_RUN_COUNT_MAX) return attempt <= 1;
    this.runIds.add(runId);
    return true;
  }
}
