// A run that holds the key of an object: its method, and the state from the key's signal to the completion's marker.

import { Failed, quoting, stallingAs, TooDeep, Unfit, UsageError } from "../../errors";
import type { Context } from "../../types";
import { droppedNames, isSame, type Loaded, watchUnknown } from "../../values/models";
import { pathText } from "../../values/paths";
import { readableText } from "../../wire/codec";
import { STATE_NAME } from "../../wire/names";
import type { Init } from "../../wire/protobuf";
import { type Command, EventType, type HistoryEvent, type Payload, type Payloads } from "../../wire/schema";
import { sizeOf } from "../../wire/values";
import { marker } from "../commands";
import type { ServedClass } from "../host";
import type { RunState } from "../state";

// A state before the codec. The server has the same limit after it.
const STATE_BYTE_COUNT_MAX = 1 << 20;

/** The state that came with the key. A reset to the first workflow task may have brought a second one. */
export function grantIn(events: HistoryEvent[]): Payloads | undefined {
  let state: Payloads | undefined;
  for (const { eventType, workflowExecutionSignaledEventAttributes: signal } of events) {
    if (eventType === EventType.WORKFLOW_TASK_COMPLETED) break;
    if (signal.signalName === STATE_NAME) state = signal.input;
  }
  return state;
}

export class Holder {
  state: unknown;
  private loaded!: Loaded;
  private loadCount = 0;
  private findLostField: ReturnType<typeof watchUnknown>;
  /** The states that `clear` has replaced, each as it was then. */
  private readonly cleared: [state: unknown, snapshot: Payload][] = [];
  /** The new state from which the code continues, if the key had none or was cleared. */
  private blank?: Payload;
  /** The steps and queries that execute now, and the state as the method has left it for them. */
  private readerCount = 0;
  private snapshot?: Payload;
  private intrusion?: UsageError;

  constructor(
    private readonly run: RunState,
    private readonly served: ServedClass,
    readonly key: string,
    private readonly stored: Payload | undefined,
  ) {}

  async perform(context: Context, input: Payloads): Promise<unknown> {
    const { run, served } = this;
    const refuse = (error: unknown): never => {
      throw error instanceof Unfit ? this.refusal("UnfitInput", run.name, error.message, readableText(error)) : error;
    };
    let values: unknown[] = [];
    try {
      values = run.rules.unpackAll(input);
    } catch (error) {
      refuse(error);
    }
    const [name, ...args] = values;
    const method = served.methods.get(name as string);
    if (!method) {
      const shown = typeof name === "string" ? name.slice(0, 100) : "";
      throw this.refusal(
        "UnknownMethod",
        `${run.name}.${shown}`,
        `${run.name} has no method '${shown}', but [${[...served.methods.keys()]}]`,
      );
    }
    run.name = `${run.name}.${name}`;
    if (method.schema) {
      if (args.length > 1)
        throw this.refusal("UnfitInput", run.name, `${run.name} has got ${args.length} arguments, and takes one`);
      args[0] = await run.rules
        .validated(args[0], method.schema, `the input of ${run.name}`, { pins: run, key: "input" })
        .catch(refuse);
    }
    this.load(this.stored);
    return method.body(context, ...args);
  }

  /** It stalls the call, because another worker may have the code. */
  private refusal(cause: string, method: string, reason: string, readable = reason): Error {
    const remedy = this.run.isReplaying
      ? "The call has begun with other code, so restore that"
      : "The call waits for a worker that can take it: deploy one, or cancel the call if it is a mistake";
    return stallingAs(quoting(new UsageError(`${reason}. ${remedy}`), `${readable}. ${remedy}`), cause, method);
  }

  clear(): void {
    this.cleared.push([this.state, this.current()]);
    this.load();
  }

  private load(stored?: Payload): void {
    const { model } = this.served;
    try {
      this.loaded = this.run.views.see(`state-${++this.loadCount}`, model, stored, true);
      this.state = this.loaded.value;
      this.findLostField = stored && watchUnknown(this.loaded);
      if (!stored) this.blank = model.pack(this.state, this.loaded.source);
    } catch (error) {
      this.run.stall(error instanceof Unfit ? stallingAs(error, "UnfitState") : error);
      throw error;
    }
  }

  /** The marker for a call that completes, if it has changed the state. */
  write(): Init<Command> | Failed | undefined {
    try {
      return this.change();
    } catch (error) {
      if (error instanceof TooDeep) return new Failed(error.message, { type: "BadState" });
      throw error;
    }
  }

  private change(): Init<Command> | Failed | undefined {
    const [{ stored, loaded }, blank] = [this, this.blank];
    const { model } = this.served;
    const { state } = this;
    this.checkLosses();
    const packed = model.pack(state, loaded.source);
    // The next call of a new key must see the same drawn defaults.
    if (blank && isSame(blank, packed) && (this.loadCount > 1 || !model.isDrawn(blank)))
      return stored && marker(STATE_NAME, { state: { payloads: [] } });
    if (stored && isSame(stored, packed)) return undefined;
    const written = { payloads: [model.verified(state, packed, droppedNames(loaded))] };
    const byteCountMax = Math.min(STATE_BYTE_COUNT_MAX, this.run.host.client?.limits.payloadBytes ?? Infinity);
    if (sizeOf(written) <= byteCountMax) return marker(STATE_NAME, { state: written });
    const message = `${model.what} has ${sizeOf(written)} bytes, and may have ${byteCountMax}: divide it among several keys`;
    return new Failed(message, { type: "BadState" });
  }

  private checkLosses(): void {
    const { what, schema } = this.served.model;
    const lost = this.findLostField?.(this.state);
    if (lost) {
      this.run.refuse(
        `${what} would lose the unknown field ${pathText(lost)}, because the method replaces its object: ` +
          `change that in place, spread it into the new one, or declare the field in the ${schema ? "schema" : "initial state"}`,
      );
    }
    if (this.cleared.some(([former, snapshot]) => former !== this.state && !isSame(snapshot, this.current(former)))) {
      this.run.refuse(`the method changes ${what} from before ctx.clear(), which is not stored: use ctx.state, or a copy`);
    }
  }

  /** A step or a query is about to execute. No replay would repeat its change of the state. */
  beginReading(): void {
    if (!this.readerCount++) this.noteBlocked();
  }

  /** Returns an error if the state has changed outside of the method. */
  endReading(): UsageError | undefined {
    this.noteAwake();
    this.readerCount--;
    this.noteBlocked();
    return this.intrusion;
  }

  noteBlocked(): void {
    if (this.readerCount) this.snapshot = this.current();
  }

  noteAwake(): void {
    const snapshot = this.snapshot;
    this.snapshot = undefined;
    if (!snapshot || isSame(snapshot, this.current())) return;
    this.intrusion ??= new UsageError(
      `a step or a query has changed ${this.served.model.what}, which a replay would lose: return a value, and let the method store it`,
    );
    this.run.stall(this.intrusion);
  }

  /** Only the final state has to be storable. */
  private current(state = this.state): Payload {
    try {
      return this.served.model.put(state);
    } catch (error) {
      return this.served.model.put(String(error));
    }
  }
}
