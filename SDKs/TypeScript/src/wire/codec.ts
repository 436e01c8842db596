// Passes all that the user's code has put into a message through the codec: values, progress, and the texts of failures.

import { CallError, ignore, UsageError } from "../errors";
import type { Codec } from "../options";
import {
  FIRST_INPUT_PREFIX,
  KEYS_HEADER,
  NOTES_KEY,
  PIN_MARKER,
  PROGRESS_MEMO,
  REFERENCE_ENCODING,
  RESERVED_PREFIX,
  SEALED_NOTES_KEY,
  SIGNALS_HEADER,
  STATE_NAME,
} from "./names";
import { decode, encode, type Fields, has, type Init, Kind, Shape, typeOf } from "./protobuf";
import type { Any, Failure, Header, MarkerRecordedEventAttributes, Memo, Messages, Payload } from "./schema";
import { checkSize, encodingOf, JSON_PLAIN, put } from "./values";

export const TRACE_HEADER = "_tracer-data";
/** The header of a start with a random text, without which readers of the history could derive its keys and drawn values. */
export const SALT_HEADER = "raftoral-salt";
/** What Temporal's SDKs leave of a message that they have moved into `encodedAttributes`. */
export const ENCODED_MESSAGE = "Encoded failure";
/** The metadata that marks a decoded payload whose writer lacked the codec. */
export const UNENCODED_KEY = "raftoral-unencoded";
// Progress has another name after the codec, so that no reader meets a value that it cannot decode.
const ENCODED_PROGRESS_MEMO = `Encoded${PROGRESS_MEMO}`;
// What the key and the lengths add to the notes in the metadata.
const ENTRY_BYTE_COUNT = 32;
// The server or other SDKs read these.
const PLAIN = ["SearchAttributes", "UserMetadata"];
const NO_VALUES = [Buffer.of(), Buffer.from("null")];

/** What the cluster may read of an error in spite of a codec: only the SDK's own words. */
export function readableText(error: unknown): string {
  if (!(error instanceof UsageError || error instanceof CallError)) return ENCODED_MESSAGE;
  return (error as { readable?: string }).readable || error.message;
}

/** Moves its message and its stack into a payload, in the form that Temporal's SDKs and web UIs read. */
export function moveTexts(failure: Init<Failure>, readable = ENCODED_MESSAGE): Init<Failure> {
  const encodedAttributes = put({ message: failure.message ?? "", stack_trace: failure.stackTrace ?? "" });
  return Object.assign(failure, { encodedAttributes, message: readable.slice(0, 2_000), stackTrace: "" });
}

/** Also after a codec has chosen to leave them as they are. */
function restoreTexts(failure: Failure): void {
  if (encodingOf(failure.encodedAttributes) !== "json/plain") return;
  try {
    const { message, stack_trace: stackTrace } = JSON.parse(failure.encodedAttributes.data.toString());
    if (typeof message !== "string") return;
    Object.assign(failure, { message, stackTrace: String(stackTrace ?? "") });
    Reflect.deleteProperty(failure, "encodedAttributes");
  } catch {
    // The codec has changed the data, and kept the encoding.
  }
}

function rename({ fields }: Memo, former: string, name: string): void {
  fields[name] = fields[former];
  delete fields[former];
}

/**
 * Adds to `repacks` what puts the payloads back. `all` first makes payloads of progress and of the texts of failures.
 * All values can move to a store, except the inputs of activities: Temporal's SDKs cannot read a reference.
 */
export function* payloadsOf(
  name: string,
  message: unknown,
  repacks: (() => void)[],
  which: "all" | "values" | "movable" | "references" = "values",
): Generator<Payload, void, undefined> {
  if (name === "Failure" && (which === "all" || which === "values")) {
    const failure = message as Failure;
    // The message of such a failure only names the step or the child.
    const isWrapper = has(failure, "activityFailureInfo") || has(failure, "childWorkflowExecutionFailureInfo");
    if (which === "all" && !isWrapper && !has(failure, "encodedAttributes")) moveTexts(failure);
    repacks.push(() => restoreTexts(failure));
  }
  if (name === "Payload") {
    if (!message) return;
    const encoding = encodingOf(message as Payload);
    if (which === "references" ? encoding === REFERENCE_ENCODING : !encoding.startsWith(RESERVED_PREFIX))
      yield message as Payload;
  } else if (name === "Memo") {
    const memo = message as Memo;
    if (which === "all" && memo.fields[PROGRESS_MEMO]) {
      rename(memo, PROGRESS_MEMO, ENCODED_PROGRESS_MEMO);
      yield memo.fields[ENCODED_PROGRESS_MEMO];
    } else if (which === "values" && memo.fields[ENCODED_PROGRESS_MEMO]) {
      repacks.push(() => rename(memo, ENCODED_PROGRESS_MEMO, PROGRESS_MEMO));
      yield memo.fields[ENCODED_PROGRESS_MEMO];
    }
  } else if (name === "Header") {
    const { fields } = message as Header;
    const firstInput = Object.keys(fields).filter((key) => key.startsWith(FIRST_INPUT_PREFIX));
    for (const key of [SIGNALS_HEADER, KEYS_HEADER, SALT_HEADER, ...firstInput])
      yield* payloadsOf("Payload", fields[key], repacks, which);
  } else if (name === "RecordMarkerCommandAttributes" || name === "MarkerRecordedEventAttributes") {
    // No other marker holds a value of the user.
    const { markerName, details } = message as MarkerRecordedEventAttributes;
    if (markerName === PIN_MARKER) yield* payloadsOf("Payloads", details.value ?? {}, repacks, which);
    // A state outlives every history, so a store's expiry must not reach it.
    if (markerName === STATE_NAME && which !== "movable") yield* payloadsOf("Payloads", details.state ?? {}, repacks, which);
  } else if (name === "Any") {
    const box = message as Any;
    const kind = box.typeUrl.split("/temporal.api.update.v1.")[1] as "Request" | undefined;
    if (!kind) return;
    const content = decode(kind, box.value);
    yield* payloadsOf(kind, content, repacks, which);
    repacks.push(() => Object.assign(box, { value: encode(kind, content) }));
  } else if (!PLAIN.includes(name) && !(which === "movable" && name === "ScheduleActivityTaskCommandAttributes")) {
    for (const [key, value] of Object.entries(message as Fields)) {
      const field = typeOf(name).byName.get(key);
      const item = field?.shape === Shape.map ? field.type.byName.get("value") : field;
      if (item?.kind !== Kind.message) continue;
      for (const part of field?.shape ? Object.values(value as Fields) : [value])
        yield* payloadsOf(item.type.name, part, repacks, which);
    }
  }
}

/** The notes pass the codec as a payload of their own, because a codec need not keep or encrypt metadata. */
function apart(payload: Payload): Pick<Payload, "metadata" | "data">[] {
  // Tasks share the bytes of equal metadata, and a codec may change its arguments.
  const copies = Object.entries(payload.metadata).map(([key, bytes]) => [key, Buffer.from(bytes)] as const);
  const { [NOTES_KEY]: notes, [SEALED_NOTES_KEY]: sealed, [UNENCODED_KEY]: _, ...metadata } = Object.fromEntries(copies);
  const second = sealed ? decode("Payload", sealed) : notes && JSON_PLAIN(notes);
  return [{ metadata, data: payload.data }, ...(second ? [{ metadata: { ...second.metadata }, data: second.data }] : [])];
}

type Part = ReturnType<typeof apart>[number];
type Direction = "encode" | "decode";

async function changed(codec: Codec, direction: Direction, parts: Part[]): Promise<Buffer[]> {
  const count = parts.length;
  const made = await codec[direction](parts);
  if (made?.length !== count)
    throw new UsageError(`the codec has made ${made?.length} payloads of ${count}: return one for each`);
  return made.map((one) => encode("Payload", one as Init<Payload>));
}

/** Finds the payloads that have not passed the codec: `decode` has left them as they are, but `encode` would not. */
async function unencoded(codec: Codec, stored: Buffer[], decoded: Buffer[]): Promise<Set<Buffer>> {
  const hasValue = (one: Buffer): boolean => !NO_VALUES.some((none) => none.equals(decode("Payload", one).data));
  const kept = decoded.filter((one, index) => one.equals(stored[index]) && hasValue(one));
  const copies = kept.map((one) => apart(decode("Payload", Buffer.from(one)))[0]);
  // A codec that cannot encode vouches for none of them.
  const again = kept.length ? await changed(codec, "encode", copies).catch(ignore) : [];
  return new Set(kept.filter((one, index) => !again?.[index].equals(one)));
}

/** Changes a decoded message in place. */
export async function convert<N extends keyof Messages>(
  name: N,
  message: Messages[N],
  codec: Codec,
  direction: Direction,
  byteCountMax = Infinity,
  which: "all" | "values" = "values",
): Promise<void> {
  const repacks: (() => void)[] = [];
  const payloads = [...payloadsOf(name, message, repacks, which)];
  if (!payloads.length) return;
  const groups = payloads.map(apart);
  const stored = direction === "decode" ? groups.flat().map((one) => encode("Payload", one)) : undefined;
  const parts = await changed(codec, direction, groups.flat());
  const marked = stored && (await unencoded(codec, stored, parts));
  let next = 0;
  for (const [index, payload] of payloads.entries()) {
    const [encoded, sealed] = groups[index].map(() => parts[next++]);
    checkSize(encoded.length + (sealed ? sealed.length + ENTRY_BYTE_COUNT : 0), "an encoded value", byteCountMax);
    let { metadata, data } = decode("Payload", encoded);
    if (sealed) {
      const notes = decode("Payload", sealed);
      const isOpen = direction === "decode" || (encodingOf(notes) === "json/plain" && Object.keys(notes.metadata).length === 1);
      metadata = { ...metadata, ...(isOpen ? { [NOTES_KEY]: notes.data } : { [SEALED_NOTES_KEY]: sealed }) };
    }
    if (marked?.has(encoded)) metadata = { ...metadata, [UNENCODED_KEY]: Buffer.from("1") };
    Object.assign(payload, { metadata, data });
  }
  for (const repack of repacks) repack();
}
