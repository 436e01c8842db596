// What a run needs of the layers above it.

import type { CallOptions, Logger, Schema, StartOptions } from "../options";
import type { Context } from "../types";
import type { Model } from "../values/models";
import type { Rules } from "../values/rules";
import { decode, type Init } from "../wire/protobuf";
import type { Payload, Payloads, StartWorkflowExecutionRequest } from "../wire/schema";

/** What `app.function` or `app.remote` returns. Only the former has a body. */
export interface Startable {
  readonly name: string;
  readonly body?: (ctx: Context, ...args: unknown[]) => Promise<unknown>;
  readonly declared: { schema?: Schema<unknown>; limit?: number; limitPerKey?: number; formerNames?: readonly string[] };
  readonly chosen: StartOptions;
  named(name: string): Startable;
  keyOf(args: readonly unknown[]): string | undefined;
  startFields(workflowId: string, input?: Payloads, mayRepeat?: boolean, key?: string): Init<StartWorkflowExecutionRequest>;
}

/** What `app.object` returns. */
export interface ServedClass {
  readonly model: Model;
  readonly methods: ReadonlyMap<string, { body: NonNullable<Startable["body"]>; schema?: Schema<unknown> }>;
}

/** What `method.of(key)` returns. */
export interface Callable {
  readonly name: string;
  readonly key: string;
  readonly objectId: string;
  readonly chosen: CallOptions;
  inputOf(args: Payloads): Payloads;
  callFields(id: string, input: Payloads): Init<StartWorkflowExecutionRequest>;
}

/** Temporal's server does not tell its limits, so these are its defaults. It has none of the abilities. */
export const USUAL_LIMITS = decode("GetWorkerLimitsResponse", Buffer.of());
Object.assign(USUAL_LIMITS, { historyEvents: 51_200, historyBytes: 50 << 20, payloadBytes: 2 << 20 });

/** What only some servers do. */
export type Ability = "pausesSteps" | "compensatesTimeouts" | "delaysChildren" | "passesSignals";

/** A worker, or the replay of an export. */
export interface Host {
  readonly app: {
    readonly queue: string;
    readonly lease: number;
    readonly taskLease: number;
    readonly rules: Rules;
    readonly onMaxAttempts: "pause" | "fail";
    readonly classes: ReadonlyMap<string, ServedClass>;
    definition(name: string): Startable;
    readonly clients: { inStepOf<T>(worker: object, body: () => T): T };
  };
  readonly logger: Logger;
  /** It belongs to a test, or to `raftoral dev`. */
  readonly findsMistakes?: boolean;
  readonly client?: {
    readonly limits: typeof USUAL_LIMITS;
    readonly settings: {
      readonly namespace: string;
      readonly store?: object;
      readonly codec?: { readonly acceptsUnencoded?: boolean };
    };
    learnLimits(): unknown;
    readState(className: string, key: string): Promise<Payload | undefined>;
  };
  checked(packed: Payloads, what: string): Payloads;
}
