// The markers that the SDK records. A replay reads them ahead of the code, and never matches them with commands.

import type { Init } from "../wire/protobuf";
import { type Command, CommandType, type Payloads } from "../wire/schema";
import { put } from "../wire/values";
import { cut } from "./ids";

/** Tools know this one from Temporal's SDKs. */
export const PATCH_MARKER = "core_patch";
// The text of a summary. The rest is cut, because a server may refuse a payload of over 400 bytes.
const SUMMARY_BYTE_COUNT_MAX = 180;

/** JSON at most doubles the size of the result. */
export function brief(text: string): string {
  return cut(text.replace(/\p{Cc}/gu, " "), SUMMARY_BYTE_COUNT_MAX);
}

export function summarized(command: Init<Command>, text: string): Init<Command> {
  return { ...command, userMetadata: { summary: put(brief(text)) } };
}

export function marker(markerName: string, details: Record<string, Payloads> = {}): Init<Command> {
  return { commandType: CommandType.RECORD_MARKER, recordMarkerCommandAttributes: { markerName, details } };
}
