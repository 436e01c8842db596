// Values that a schema refuses, from format 2 on.
//
// If the schema has changed, code must not see its error: it would take work that has succeeded for failed. A run that is not
// strict does get the error for a value that has never fitted. A pin records that, so each replay gets it, too.

import { Unfit, UsageError } from "../errors";
import type { Schema } from "../options";
import { type Pins, type Rules, unfitResults, withNotes } from "../wire/rules";
import type { Payloads } from "../wire/schema";
import { put, take } from "../wire/values";
import { cut } from "./ids";

// The message of an error that the code gets. The rest is cut, because the history holds it.
const MESSAGE_BYTE_COUNT_MAX = 8_000;

/** Notes in a step's result if it does not fit the schema of the code that has made it. */
export async function judged(rules: Rules, result: Payloads, schema: Schema<unknown>): Promise<Payloads> {
  try {
    await rules.validated(rules.unpack(result), schema, "the result");
    return result;
  } catch {
    return { payloads: [withNotes(result.payloads[0], { unfit: true })] };
  }
}

/** What a run has recorded about the error of one value. */
export class Refusal {
  private readonly key = `unfit ${this.name}`;

  constructor(
    private readonly pins: Pins,
    private readonly name: string,
  ) {}

  isRecorded(): boolean {
    return this.pins.pinned(this.key) !== undefined;
  }

  /** An error that the schema itself has thrown cannot be stored. */
  record(error: unknown): void {
    if (this.isRecorded()) return;
    this.pins.pin(this.key, put(error instanceof Unfit ? cut(error.message, MESSAGE_BYTE_COUNT_MAX) : null));
  }

  /** Returns the error that the code gets, given that of today's schema. Throws if the run has to stall. */
  repeat(error: unknown, isStep = false): unknown {
    const pinned = this.pins.pinned(this.key);
    if (!pinned) throw error;
    const message = take(pinned);
    if (typeof message === "string") {
      const unfit = new Unfit(message);
      if (isStep) unfitResults.add(unfit);
      return unfit;
    }
    if (error && !(error instanceof Unfit)) return error;
    throw new UsageError(
      `the run has got an error from the schema of ${this.name}, which no longer throws it: ` +
        "restore the former schema, or guard the change with ctx.patched",
    );
  }
}
