// The signals that a run has got, and that its code has not taken yet.

import { Unfit, UsageError } from "../errors";
import { UNFIT_MARKER } from "../wire/names";
import { decode, encode } from "../wire/protobuf";
import type { Payload } from "../wire/schema";
import { pack, put, take } from "../wire/values";
import { marker, summarized } from "./commands";
import type { Operation } from "./operation";
import type { Seen } from "./seen";
import type { RunState } from "./state";

interface Arrival {
  name: string;
  /** The id of its event, or -1, -2… if the former run has passed it on. */
  id: number;
  payload: Payload;
  /** A wait has taken it before, which the history records. */
  isReturned?: boolean;
}

export class Signals {
  /** The ids of those that were set aside. A replay skips them, also if they would fit now. */
  readonly unfit = new Set<number>();
  private readonly unread = new Map<string, Arrival[]>();
  private readonly taken = new WeakMap<Operation, Arrival>();
  private isReading = false;

  constructor(private readonly run: RunState) {}

  add(name: string, id: number, payload = put(undefined)): void {
    if (this.unfit.delete(id)) return;
    const arrival = { name, id, payload };
    if (!this.unread.get(name)?.push(arrival)) this.unread.set(name, [arrival]);
  }

  has(name: string): boolean {
    return Boolean(this.unread.get(name)?.length);
  }

  /** Takes the header that `carried` has made. */
  inherit(header: Payload): void {
    const [names, ...payloads] = decode("Payloads", header.data).payloads;
    for (const [index, name] of (take(names) as string[]).entries()) this.add(name, -1 - index, payloads[index]);
  }

  /** The unread signals for the next run, if there are any. */
  carried(): Payload | undefined {
    const arrivals = [...this.unread.values()].flat();
    if (!arrivals.length) return undefined;
    const packed = { payloads: [put(arrivals.map(({ name }) => name)), ...arrivals.map(({ payload }) => payload)] };
    return put(encode("Payloads", this.run.host.checked(packed, "the list of unread signals")));
  }

  /** Ends the wait with the oldest signal of this name that fits, if there is one. */
  offer(name: string, wait: Operation): void {
    const { run } = this;
    if (this.isReading) run.refuse("the schema of a signal waits for I/O or a timer: move that check into a step");
    const arrival = this.unread.get(name)?.shift();
    if (!arrival) return;
    this.taken.set(wait, arrival);
    if (run.seen) this.read(arrival, wait, run.seen).catch((error) => run.stall(error));
    else wait.complete({ payloads: [arrival.payload] });
  }

  /** Makes the signal of this wait the oldest unread one again, because no code gets its value. */
  giveBack(wait: Operation): void {
    const arrival = this.taken.get(wait);
    if (arrival) this.unread.get(arrival.name)?.unshift({ ...arrival, isReturned: true });
  }

  /** The code stays blocked meanwhile, so a replay that skips an unfit signal has the same order. */
  private async read(arrival: Arrival, wait: Operation, seen: Seen): Promise<void> {
    const { run } = this;
    const { name, id, payload, isReturned } = arrival;
    run.isAwake = true;
    this.isReading = true;
    try {
      const stored = run.rules.take(payload);
      const reading = { pins: run, key: `signal ${id}` };
      const value = wait.schema ? await run.rules.validated(stored, wait.schema, `the signal '${name}'`, reading) : stored;
      if (run.mistake) return;
      if (!isReturned) seen.take(name, id, run.isReplaying);
      wait.end(value);
    } catch (error) {
      // If earlier code has read the signal, it is the schema that has changed.
      const isNew = !isReturned && !seen.wasTaken(id);
      if (error instanceof Unfit && isNew) {
        this.taken.delete(wait);
        this.setAside(arrival, error);
      } else {
        if (error instanceof UsageError || !run.mayCatch(`signal ${id}`, error, isNew)) throw error;
        if (!isReturned) seen.take(name, id, run.isReplaying);
        wait.end(undefined, error);
      }
    }
    this.isReading = false;
  }

  private setAside({ name, id }: Arrival, error: Error): void {
    const { run } = this;
    run.notes.push(summarized(marker(UNFIT_MARKER, { signal: pack(id) }), `signal '${name}' does not fit its schema`));
    run.logger.warn(`the run ${JSON.stringify(run.workflowId)} sets a signal aside, and waits for the next: ${error.message}`);
  }
}
