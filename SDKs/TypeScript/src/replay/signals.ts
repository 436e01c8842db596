// The signals that a run has got, and that its code has not taken yet.
//
// A marker records that a wait has passed a signal over because it did not fit. So a replay gives each wait the same signal,
// whatever fits today. While a wait has only unfit signals, no workflow task completes.

import { Unfit, UsageError } from "../errors";
import { printable, shellWord } from "../text";
import { readableText } from "../wire/codec";
import { DISCARD_PREFIX, UNFIT_MARKER } from "../wire/names";
import { decode, encode } from "../wire/protobuf";
import type { Payload } from "../wire/schema";
import { pack, put, take } from "../wire/values";
import { marker, summarized } from "./commands";
import type { Operation } from "./operation";
import type { Wait } from "./operations";
import type { Seen } from "./seen";
import type { RunState } from "./state";

/** In characters. The node keeps only the start of a stall's message, which must have the command that follows the reason. */
const REASON_LENGTH_MAX = 400;

interface Arrival {
  name: string;
  /** The id of its event, or -1, -2… if the former run has passed it on. */
  id: number;
  payload: Payload;
  /** The node has kept the start that brought it, which begins the next run if this one completes without taking it. */
  hasStart: boolean;
  /** A wait has taken it before, which the history records. */
  isReturned?: boolean;
  /** Why it does not fit, by the waits that have passed it over. */
  reasons?: WeakMap<Operation, Error>;
  /** The run's cancellation has followed it, so it makes no wait stuck. */
  isWaived?: boolean;
}

export class Signals {
  /** The ids of those that have a marker. */
  readonly unfit = new Set<number>();
  /** A wait has begun since the open ones were last compared. */
  hasNewWait = false;
  private readonly unread = new Map<string, Arrival[]>();
  private readonly taken = new WeakMap<Operation, Arrival>();
  /** The timers that have fired while a wait was stuck, and the signals that have followed them. */
  private readonly held: ((() => void) | Arrival)[] = [];
  private isReading = false;

  constructor(private readonly run: RunState) {}

  /** Any held timer may be the deadline of the wait that would take this signal. */
  add(name: string, id: number, payload = put(undefined), hasStart = false): void {
    if (!this.run.rules.keepsUnfitSignals && this.unfit.has(id)) return;
    const arrival = { name, id, payload, hasStart };
    if (this.held.length && this.run.rules.holdsLateSignals) this.held.push(arrival);
    else this.deliver(arrival);
  }

  private deliver(arrival: Arrival): void {
    if (!this.unread.get(arrival.name)?.push(arrival)) this.unread.set(arrival.name, [arrival]);
  }

  /** Takes the name of the operator's signal. */
  discard(request: string): void {
    const [, through, name] = /^(\d+)\/(.*)$/s.exec(request.slice(DISCARD_PREFIX.length)) ?? [];
    const kept = this.unread.get(name)?.filter(({ id, reasons }) => !reasons || id > Number(through));
    if (kept) this.unread.set(name, kept);
  }

  waive(): void {
    for (const arrivals of this.unread.values()) for (const arrival of arrivals) arrival.isWaived = true;
  }

  /** Of a wait that has only unfit signals: the last one, and why it does not fit. */
  private findStuck(): [Arrival, Error | undefined] | undefined {
    if (!this.unfit.size || this.run.outcome) return undefined;
    for (const wait of this.run.polled) {
      const arrivals = this.unread.get((wait as Wait).signalName as string) ?? [];
      const last = arrivals.filter((one) => !one.isWaived && one.reasons?.has(wait)).at(-1);
      if (last) return [last, last.reasons?.get(wait)];
    }
    return undefined;
  }

  checkStuck(): void {
    const [arrival, reason] = this.findStuck() ?? [];
    if (!arrival) return;
    const words = [this.run.workflowId, arrival.name, "--through", String(Math.max(arrival.id, 1))].map(shellWord).join(" ");
    const remedy = `It waits for code that can take it, or for \`raftoral workflow discard ${words}\``;
    const message = (text = "") => `${text.slice(0, REASON_LENGTH_MAX)}. ${remedy}`;
    this.run.refuse(message(reason?.message), message(readableText(reason)), "UnfitSignal", arrival.name);
  }

  /** A timeout would say that no signal has come. */
  fire(timer: () => void): void {
    if (!this.findStuck()) {
      timer();
      return;
    }
    this.held.push(timer);
    this.run.onIdle = () => this.release();
  }

  /** Gives the code what is held, in the order of the history, until it wakes or a timer has to wait on. */
  private release(): void {
    while (this.held.length && !this.run.isAwake) {
      const [oldest] = this.held;
      if (typeof oldest === "function" && this.findStuck()) return;
      this.held.shift();
      if (typeof oldest === "function") {
        oldest();
      } else {
        this.deliver(oldest);
        this.run.wake();
      }
    }
  }

  /** The signals that the code has not taken, the oldest of each name first. */
  remaining(): Arrival[] {
    return [...this.unread.values()].flat();
  }

  has(name: string): boolean {
    return Boolean(this.unread.get(name)?.length);
  }

  /** Takes the header that `carried` has made. */
  inherit(header: Payload): void {
    const [names, ...payloads] = decode("Payloads", header.data).payloads;
    for (const [index, name] of (take(names) as string[]).entries()) this.add(name, -1 - index, payloads[index]);
  }

  /** The header for the next run. Our node carries the signals that have events. The others have come in it, so they fit. */
  carried(): Payload | undefined {
    const arrivals = this.remaining().filter(({ id }) => id < 0 || this.run.lacks("passesSignals"));
    if (!arrivals.length) return undefined;
    const packed = { payloads: [put(arrivals.map(({ name }) => name)), ...arrivals.map(({ payload }) => payload)] };
    return put(encode("Payloads", this.run.host.checked(packed, "the list of unread signals")));
  }

  /** The older of two waits is usually the abandoned loser of a race, and would take the next signal for nobody. */
  private checkOpenWaits(): void {
    const { run } = this;
    this.hasNewWait = false;
    if (!run.rules.checksOpenWaits || run.polled.size < 2) return;
    const oldest = new Map<string, Wait>();
    for (const wait of run.polled as Set<Wait>) {
      if (wait.signalName === undefined) continue;
      const rival = oldest.get(wait.signalName);
      if (!rival) oldest.set(wait.signalName, wait);
      else if (!rival.isShared || !wait.isShared) {
        run.refuse(
          `two waits are open for one signal, and only the first would get it: ${rival.describe()}, and ${wait.describe()}. ` +
            "If the first has lost a Promise.race, use ctx.race or the option timeout, or await the same promise again. " +
            "If each is to take a signal of its own, give both the option { shared: true }",
        );
      }
    }
  }

  /** Ends the wait with the oldest signal of this name that fits, if there is one. All cancellations that are due have arrived. */
  offer(name: string, wait: Operation): void {
    const { run } = this;
    if (this.hasNewWait) this.checkOpenWaits();
    if (this.isReading) run.refuse("the schema of a signal waits for I/O or a timer: move that check into a step");
    const arrivals = this.unread.get(name) ?? [];
    const index = arrivals.findIndex((arrival) => !arrival.reasons?.has(wait) && !this.passesInReplay(arrival, wait));
    if (index < 0) return;
    const arrival = index ? arrivals.splice(index, 1)[0] : (arrivals.shift() as Arrival);
    this.taken.set(wait, arrival);
    if (run.seen) this.read(arrival, index, wait, run.seen).catch((error) => run.stall(error));
    else wait.complete({ payloads: [arrival.payload] });
  }

  /** Makes the signal of this wait the oldest unread one again, because no code gets its value. */
  giveBack(wait: Operation): void {
    const arrival = this.taken.get(wait);
    if (arrival) this.unread.get(arrival.name)?.unshift({ ...arrival, isReturned: true, reasons: undefined });
  }

  private passesInReplay(arrival: Arrival, wait: Operation): boolean {
    const { run } = this;
    if (!run.isReplaying || arrival.isReturned || !this.unfit.has(arrival.id) || run.seen?.wasTakenHere(arrival.id)) return false;
    this.pass(arrival, wait, new UsageError(`the signal '${arrival.name}' does not fit its schema`));
    return true;
  }

  /** The code stays blocked meanwhile, so a replay that skips an unfit signal has the same order. */
  private async read(arrival: Arrival, index: number, wait: Operation, seen: Seen): Promise<void> {
    const { run } = this;
    const { name, id, payload, isReturned } = arrival;
    run.isAwake = true;
    this.isReading = true;
    try {
      if (!isReturned && !seen.wasTaken(id)) run.checkEncoded({ payloads: [payload] }, `the signal '${name}'`);
      const stored = run.rules.take(payload);
      const reading = { pins: run, key: `signal ${id}` };
      const value = wait.schema ? await run.rules.validated(stored, wait.schema, `the signal '${name}'`, reading) : stored;
      if (run.mistake) return;
      if (!isReturned) seen.take(name, id, run.isReplaying);
      wait.end(value);
    } catch (error) {
      // If earlier code has read the signal, it is the schema that has changed.
      const isNew = !isReturned && (this.unfit.has(id) || !seen.wasTaken(id));
      if (error instanceof Unfit && isNew) {
        this.taken.delete(wait);
        this.pass(arrival, wait, error);
        if (run.rules.keepsUnfitSignals) this.unread.get(name)?.splice(index, 0, arrival);
      } else {
        if (error instanceof UsageError || !run.mayCatch(`signal ${id}`, error, isNew)) throw error;
        if (!isReturned) seen.take(name, id, run.isReplaying);
        wait.end(undefined, error);
      }
    }
    this.isReading = false;
  }

  private pass(arrival: Arrival, wait: Operation, reason: Error): void {
    const [{ run }, { name, id }] = [this, arrival];
    arrival.reasons = (arrival.reasons ?? new WeakMap()).set(wait, reason);
    if (this.unfit.has(id)) return;
    this.unfit.add(id);
    run.notes.push(summarized(marker(UNFIT_MARKER, { signal: pack(id) }), `signal '${name}' does not fit its schema`));
    run.logger.warn(`the run ${JSON.stringify(run.workflowId)} passes a signal over: ${printable(reason.message)}`);
  }
}
