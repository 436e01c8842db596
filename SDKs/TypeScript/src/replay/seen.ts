// Where a run has drawn values and taken signals. These have no commands, so a marker lets a replay recognize them.
//
// A position is the event that has woken the code, and the last operation since then. Lines and options are no part of it.

/** A UUID, or a random number. */
export type DrawKind = "u" | "r";
const CALLS = { u: "ctx.uuid()", r: "ctx.random()" };

/** What one workflow task records. */
export interface SeenRecord {
  draws?: [position: string, firstNumber: number, kinds: string][];
  signals?: [position: string, name: string, signalId: number][];
  /** All recorded draws that the code no longer makes, if that has changed. It may make them later, with other values. */
  dropped?: [position: string, kind: DrawKind][];
  /** The operations that limits have kept back. */
  held?: number;
}

/** A way in which the code differs from its history. */
export interface Difference {
  eventId: number;
  text: string;
}

/** The records of a history, and how the code has used them. */
class Past {
  /** By kind and position. */
  readonly draws = new Map<string, { kind: DrawKind; numbers: number[]; usedCount: number; eventId: number }>();
  /** The keys of those that the code of the last workflow task did not make. */
  dropped = new Set<string>();
  /** The kinds that the code has drawn in the past, at a position whose record is missing or dropped. */
  addedKinds = "";
  /** The recorded signals that the code has yet to take, by their ids. */
  readonly signals = new Map<number, { position: string; name: string; eventId: number }>();
  readonly found: Difference[] = [];
}

export class Seen {
  private wake: number | string = 0;
  private after = "";
  private drawCount = 0;
  private fresh?: SeenRecord;
  /** Most runs never need it. */
  private past?: Past;

  private get position(): string {
    return `${this.wake}/${this.after}`;
  }

  wokenBy(cause: number | string): void {
    this.wake = cause;
    this.after = "";
  }

  passed(operationId: string): void {
    this.after = operationId;
  }

  private ownPast(): Past {
    this.past ??= new Past();
    return this.past;
  }

  load({ draws = [], signals = [], dropped }: SeenRecord, eventId: number): void {
    const past = this.ownPast();
    if (dropped) past.dropped = new Set(dropped.map(([position, kind]) => kind + position));
    for (const [position, firstNumber, kinds] of draws) {
      for (const [index, kind] of ([...kinds] as DrawKind[]).entries()) {
        const group = past.draws.get(kind + position) ?? { kind, numbers: [] as number[], usedCount: 0, eventId };
        group.numbers.push(firstNumber + index);
        past.draws.set(kind + position, group);
      }
      this.drawCount = Math.max(this.drawCount, firstNumber + kinds.length - 1);
    }
    for (const [position, name, signalId] of signals) past.signals.set(signalId, { position, name, eventId });
  }

  /** The number from which the value follows. A draw without a record gets one that no other has had. */
  draw(kind: DrawKind, isPast: boolean): number {
    const { position } = this;
    const past = this.ownPast();
    const group = past.draws.get(kind + position);
    const recorded = group?.numbers[group.usedCount++];
    const isAdded = isPast && (!group || past.dropped.has(kind + position));
    if (isAdded && !past.addedKinds.includes(kind)) past.addedKinds += kind;
    if (recorded) return recorded;
    this.fresh ??= {};
    this.fresh.draws ??= [];
    const last = this.fresh.draws.at(-1);
    if (last?.[0] === position) last[2] += kind;
    else this.fresh.draws.push([position, this.drawCount + 1, kind]);
    return ++this.drawCount;
  }

  wasTaken(signalId: number): boolean {
    return this.ownPast().signals.has(signalId);
  }

  wasTakenHere(signalId: number): boolean {
    return this.ownPast().signals.get(signalId)?.position === this.position;
  }

  take(name: string, signalId: number, isPast: boolean): void {
    const { position } = this;
    const past = this.ownPast();
    const recorded = past.signals.get(signalId);
    past.signals.delete(signalId);
    this.after = `signal ${name}`;
    if (recorded) {
      if (recorded.position === position) return;
      const text = `records that the function took the signal '${name}' at another point`;
      past.found.push({ eventId: recorded.eventId, text });
      return;
    }
    if (isPast) {
      const text = `has brought a signal '${name}' that the function left unread, but now it takes that`;
      past.found.push({ eventId: Math.max(1, signalId), text });
    }
    this.fresh ??= {};
    this.fresh.signals ??= [];
    this.fresh.signals.push([position, name, signalId]);
  }

  /** Ends a replay, and drops the records. Draws that were only added, or only removed, leave the others as they were. */
  differences(): Difference[] {
    const past = this.ownPast();
    const found = past.found.splice(0);
    const dropped: [string, DrawKind][] = [];
    for (const [key, { kind, numbers, usedCount, eventId }] of past.draws) {
      if (!usedCount) dropped.push([key.slice(1), kind]);
      if (!usedCount !== past.dropped.has(key)) this.fresh = { ...this.fresh, dropped };
      if (usedCount && usedCount !== numbers.length) {
        const text = `records ${numbers.length} of ${CALLS[kind]} at a point where the function now draws ${usedCount}`;
        found.push({ eventId, text });
      }
      if (usedCount < numbers.length && !past.dropped.has(key) && past.addedKinds.includes(kind)) {
        found.push({ eventId, text: `records a ${CALLS[kind]} that the function now draws at another point` });
      }
    }
    for (const { name, eventId } of past.signals.values()) {
      found.push({ eventId, text: `records that the function took a signal '${name}', but now it does not` });
    }
    past.draws.clear();
    return found;
  }

  /** What the history lacks, if anything. */
  flush(held: number): SeenRecord | undefined {
    const { fresh } = this;
    this.fresh = undefined;
    return held ? { ...fresh, held } : fresh;
  }
}
