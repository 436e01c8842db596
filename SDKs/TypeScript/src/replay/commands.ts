// The commands of a run. A replay reads markers ahead of the code, and never matches them with commands.

import type { Init } from "../wire/protobuf";
import { type Command, CommandType, type Payloads } from "../wire/schema";
import { constantName } from "../wire/settings";
import { put } from "../wire/values";
import { cut } from "./ids";

/** Tools know this one from Temporal's SDKs. */
export const PATCH_MARKER = "core_patch";
// The text of a summary. The rest is cut, because a server may refuse a payload of over 400 bytes.
const SUMMARY_BYTE_COUNT_MAX = 180;

type Name = { [K in keyof Command]: K extends `${infer N}CommandAttributes` ? N : never }[keyof Command];
const kinds: Partial<Record<Name, { commandType: CommandType; field: string }>> = {};

/** Its type and the field of its attributes follow from its name. */
export function command<N extends Name>(name: N, attributes: Init<Command[`${N}CommandAttributes`]>): Init<Command> {
  kinds[name] ??= { commandType: Reflect.get(CommandType, constantName(name)), field: `${name}CommandAttributes` };
  const { commandType, field } = kinds[name] as NonNullable<(typeof kinds)[Name]>;
  return { commandType, [field]: attributes };
}

/** JSON at most doubles the size of the result. */
export function brief(text: string): string {
  return cut(text.replace(/\p{Cc}/gu, " "), SUMMARY_BYTE_COUNT_MAX);
}

export function summarized(command: Init<Command>, text: string): Init<Command> {
  return { ...command, userMetadata: { summary: put(brief(text)) } };
}

export function marker(markerName: string, details: Record<string, Payloads> = {}): Init<Command> {
  return command("recordMarker", { markerName, details });
}
