// The function of a batch, which all workers have. It never reads an item or a result, so no change of the app's code affects it.

import type { Context } from "../../types";
import { KEYS_HEADER, MAP_NAME } from "../../wire/names";
import { decode } from "../../wire/protobuf";
import type { Payload, Payloads } from "../../wire/schema";
import { put, sizeOf } from "../../wire/values";
import type { Startable } from "../host";
import { uuid5 } from "../ids";
import type { Operation } from "../operation";
import type { Run } from "../run";
import { bundle, fittingCount, itemDigest, MAP_FORMAT, type Order, START, unbundle } from "./messages";
import { Member, Window } from "./window";

// A batch gives slots back whenever it needs only this part of those that it has kept. That bounds the events in its map's run.
const KEPT_SHARE = 0.75;

class Items extends Window {
  protected readonly results: Payload[] = [];
  private begunCount = 0;
  private runningCount = 0;
  private resultByteCount = 0;
  private reportedCount = Infinity;
  private report?: Operation;

  constructor(
    run: Run,
    private readonly order: Order,
    private readonly template: Payload,
    private readonly entries: Payload[],
  ) {
    super(run, "items");
  }

  protected fill(): void {
    const slotCount = Math.max(this.order.slots, this.run.ownMaps().slotCount);
    // After large results, the map gives the remaining items to another batch.
    const endCount = this.resultByteCount > this.order.resultBytes ? this.begunCount : this.entries.length;
    for (; this.runningCount < slotCount && this.begunCount < endCount; this.runningCount++) this.begin(this.begunCount++);
    if (this.runningCount && this.runningCount < slotCount) this.giveBack();
  }

  private begin(index: number): void {
    const [shared, own] = [decode(START, this.template.data), decode(START, this.entries[index].data)];
    const number = this.order.first + index;
    const name = own.control.includes(" ")
      ? own.control
      : `${itemDigest(shared.workflowType.name, own.input)} ${own.control || 1}`;
    const keys = uuid5(this.order.keys, `item ${name}`);
    const indexedFields = { ...shared.searchAttributes.indexedFields, ...own.searchAttributes.indexedFields };
    new Member(this, `item ${number}`, index, {
      ...shared,
      ...own,
      workflowId: `${shared.workflowId}-${number}`,
      header: { fields: { ...shared.header.fields, [KEYS_HEADER]: put(keys) } },
      searchAttributes: Object.keys(indexedFields).length ? { indexedFields } : undefined,
    });
  }

  private giveBack(): void {
    const { order, begunCount, runningCount } = this;
    if ((this.report && this.parts.has(this.report)) || (order.isOnly && begunCount === this.entries.length)) return;
    if (runningCount > KEPT_SHARE * this.reportedCount) return;
    this.reportedCount = runningCount;
    this.report = this.send(order.parent, bundle({ run: this.run.firstRunId, begun: begunCount, running: runningCount }));
  }

  take(first: number, result: Payloads): void {
    this.results[first] = result.payloads[0] ?? put(undefined);
    this.resultByteCount += sizeOf(result);
    this.runningCount--;
  }
}

export function batchFunction(run: Run): Pick<Startable, "body" | "declared"> {
  async function body(ctx: Context, input: unknown): Promise<Buffer> {
    const [order, [template, ...entries]] = unbundle<Order>(input as Buffer);
    if (order.format !== MAP_FORMAT) run.refuse("a newer SDK has begun this map: upgrade the package raftoral");
    const results = (await new Items(run, order, template, entries).open()) as Payload[];
    const byteCounts = results.map((result) => sizeOf({ payloads: [result] }));
    for (let first = 0; ; ) {
      const end = first + fittingCount(byteCounts.slice(first), order.bundleBytes);
      const data = bundle({ run: run.firstRunId, first }, results.slice(first, end));
      if (end === results.length) return data;
      const sent = ctx.send(order.parent, MAP_NAME, data);
      // The worker checks the room for results once it has tried the store.
      for (const signal of run.unsent) signal.inputByteCount = 0;
      await sent;
      first = end;
    }
  }
  return { body, declared: {} };
}
