// What a map and its batches exchange. A bundle is a head of JSON and payloads in one value, so a codec or a store sees it once.
// These messages, and the order of the commands of maps and batches, are parts of the history format.

import { createHash } from "node:crypto";
import { decode, encode, type Init } from "../../wire/protobuf";
import type { Payload, Payloads, StartChildWorkflowExecutionCommandAttributes } from "../../wire/schema";
import { put, take } from "../../wire/values";

export const MAP_FORMAT = 1;
/** An item knows its batch by the id of its parent, also after continue-as-new. */
export const BATCH_ID = /^map-[0-9a-f-]{36}-from-\d+$/;
export const START = "StartChildWorkflowExecutionCommandAttributes";
export type Start = Init<StartChildWorkflowExecutionCommandAttributes>;

/** The head of a batch's input. */
export interface Order {
  format: number;
  parent: string;
  /** What the keys of the items derive from. */
  keys: string;
  first: number;
  slots: number;
  isOnly: boolean;
  bundleBytes: number;
  resultBytes: number;
}

/** Of a batch that begins no further item. */
interface Report {
  run: string;
  begun: number;
  running: number;
}

export interface Results {
  run: string;
  first: number;
}

type Message = Report | Results | { slots: number };

export function bundle(head: Order | Message, payloads: Init<Payload>[] = []): Buffer {
  return encode("Payloads", { payloads: [put(head), ...payloads] });
}

export function unbundle<Head>(data: Buffer): [Head, Payload[]] {
  const [head, ...payloads] = decode("Payloads", data).payloads;
  return [take(head) as Head, payloads];
}

/** How many values the next bundle takes. A larger value travels alone. */
export function fittingCount(byteCounts: number[], byteCountMax: number): number {
  let sum = 0;
  for (const [index, byteCount] of byteCounts.entries()) {
    sum += byteCount;
    if (sum > byteCountMax) return Math.max(index, 1);
  }
  return byteCounts.length;
}

/** It omits the notes, which a deploy may change. */
export function itemDigest(name: string, input: Payloads): string {
  return createHash("sha256").update(`${name}\0`).update(input.payloads[0].data).digest().toString("hex", 0, 16);
}

/** No JSON begins with the prefix of an id. */
export function idDigest(name: string, id: string): string {
  return createHash("sha256").update(`${name}\0\0id ${id}`).digest().toString("hex", 0, 16);
}

/** What the maps of a run share. A reset repeats signals, so each holds an absolute number, and a batch names its run. */
export class MapState {
  /** How often each item has occurred, by its digest. */
  readonly occurrences = new Map<string, number>();
  readonly reports = new Map<string, Report>();
  readonly results = new Map<string, Map<number, Payload>>();
  /** In a batch: the most items that its map has let it run at a time. */
  slotCount = 0;
  readonly windows = new Set<{ advance(): void; checkRoom(): void }>();

  addResults({ run, first }: Results, payloads: Payload[]): Map<number, Payload> {
    const results = this.results.get(run) ?? new Map();
    for (const [index, payload] of payloads.entries()) results.set(first + index, payload);
    this.results.set(run, results);
    return results;
  }

  receive(signal: Payloads): void {
    try {
      const [head, payloads] = unbundle<Message>(signal.payloads[0].data);
      if ("slots" in head) this.slotCount = Math.max(this.slotCount, head.slots | 0);
      else if ("running" in head) this.reports.set(head.run, { ...head, begun: Math.max(head.begun, 1) });
      else this.addResults(head, payloads);
    } catch {
      // Any client can send a signal of this name.
    }
    for (const window of this.windows) window.advance();
  }
}
