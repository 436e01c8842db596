// How a run or a client writes and reads the user's values.

import type { Logger, Schema } from "../options";
import type { Payload, Payloads } from "./schema";
import { pack, take, validated } from "./values";

export const PIN_MARKER = "raftoral/value";

export interface Pins {
  readonly isReplaying: boolean;
  pinned(key: string): Payload | undefined;
  pin(key: string, payload: Payload): void;
}

export interface Reading {
  pins?: Pins;
  key?: string;
  isStep?: boolean;
  onUnfit?: (error: Error) => void;
}

export class Rules {
  constructor(
    readonly format: 1 | 2,
    readonly isStrict: boolean,
  ) {}

  pack(values: readonly unknown[], _what: string, _logger?: Logger): Payloads {
    return pack(...values);
  }

  take(payload: Payload): unknown {
    return take(payload);
  }

  unpack(packed: Payloads): unknown {
    return packed.payloads[0] && this.take(packed.payloads[0]);
  }

  unpackAll(packed: Payloads): unknown[] {
    return packed.payloads.map((payload) => this.take(payload));
  }

  validated<T>(value: unknown, schema: Schema<T>, what: string, _reading: Reading = {}): Promise<T> {
    return validated(value, schema, what);
  }
}

export const [FORMAT_1, FORMAT_2, STRICT] = [new Rules(1, false), new Rules(2, false), new Rules(2, true)];

export function hasNotes(packed: Payloads): boolean {
  return packed.payloads.some((payload) => Object.keys(payload.metadata).length > 1);
}

export function withoutNotes(packed: Payloads): Payloads {
  return { payloads: packed.payloads.map(({ metadata: { encoding }, data }) => ({ metadata: { encoding }, data }) as unknown as Payload) };
}
