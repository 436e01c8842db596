// What the end of a run leaves behind: the signals that its code has not received, and the waits that it cancels.

import { printable } from "../text";
import { END_MARKER } from "../wire/names";
import type { Init } from "../wire/protobuf";
import { type Command, CommandType } from "../wire/schema";
import { pack } from "../wire/values";
import { brief, marker, summarized } from "./commands";
import { Wait } from "./operations";
import type { Run } from "./run";

/** The waits whose lines are looked up. A summary has room for fewer. */
const LISTED_WAIT_COUNT_MAX = 100;

export class Leftovers {
  private readonly waits: string;
  private readonly eventIds: number[];
  /** The names of the signals that no further run gets. */
  private readonly dropped: string[];

  constructor(
    private readonly run: Run,
    closing: Init<Command>,
  ) {
    const waits = [...run.droppedWaits, ...run.open.values()].filter((one) => one instanceof Wait && !one.isUnwanted);
    this.waits = brief([...new Set(waits.slice(0, LISTED_WAIT_COUNT_MAX).map((wait) => wait.describe()))].join(", "));
    const unread = run.signals.remaining();
    const isContinued = closing.commandType === CommandType.CONTINUE_AS_NEW_WORKFLOW_EXECUTION;
    const isCompleted = closing.commandType === CommandType.COMPLETE_WORKFLOW_EXECUTION;
    const isInHeader = isContinued && run.lacks("passesSignals");
    this.eventIds = isInHeader ? [] : unread.map(({ id }) => id).filter((id) => id > 0);
    this.dropped = isContinued ? [] : unread.filter(({ hasStart }) => !(isCompleted && hasStart)).map(({ name }) => name);
  }

  /** It directly precedes the closing command. By it, the node passes signals on, and the timeline lists the rest. */
  markers(): Init<Command>[] {
    if (!this.eventIds.length && !this.waits) return [];
    const made = marker(END_MARKER, this.eventIds.length ? { signals: pack(this.eventIds) } : {});
    return [this.waits ? summarized(made, this.waits) : made];
  }

  /** For an end that the server has stored. */
  report(): void {
    const { host, workflowId } = this.run;
    if (this.dropped.length) {
      const counts = new Map<string, number>();
      for (const name of this.dropped) counts.set(name, (counts.get(name) ?? 0) + 1);
      const names = brief([...counts].map(([name, count]) => `'${name}' (${count})`).join(", "));
      host.logger.warn(`the run ${JSON.stringify(workflowId)} has ended with unread signals: ${printable(names)}`);
    }
    if (this.waits)
      host.logger.info(`the end of the run ${JSON.stringify(workflowId)} has cancelled its waits: ${printable(this.waits)}`);
  }
}
