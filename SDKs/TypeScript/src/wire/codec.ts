// Passes the payloads of a message through the user's codec.

import { UsageError } from "../errors";
import type { Codec } from "../options";
import {
  KEYS_HEADER,
  NOTES_KEY,
  PIN_MARKER,
  REFERENCE_ENCODING,
  RESERVED_PREFIX,
  SEALED_NOTES_KEY,
  SIGNALS_HEADER,
  STATE_NAME,
} from "./names";
import { decode, encode, type Fields, type Init, Kind, Shape, typeOf } from "./protobuf";
import type { Any, Header, MarkerRecordedEventAttributes, Messages, Payload } from "./schema";
import { checkSize, encodingOf, JSON_PLAIN } from "./values";

export const TRACE_HEADER = "_tracer-data";
// What the key and the lengths add to the notes in the metadata.
const ENTRY_BYTE_COUNT = 32;
// The server or other SDKs read these.
const PLAIN = ["SearchAttributes", "Memo", "UserMetadata"];

/**
 * For each `Any`, it adds a function to `repacks` that encodes its content again.
 * All values can move to a store, except the inputs of activities: Temporal's SDKs cannot read a reference.
 */
export function* payloadsOf(
  name: string,
  message: unknown,
  repacks: (() => void)[],
  which: "values" | "movable" | "references" = "values",
): Generator<Payload, void, undefined> {
  if (name === "Payload") {
    if (!message) return;
    const encoding = encodingOf(message as Payload);
    if (which === "references" ? encoding === REFERENCE_ENCODING : !encoding.startsWith(RESERVED_PREFIX))
      yield message as Payload;
  } else if (name === "Header") {
    for (const key of [SIGNALS_HEADER, KEYS_HEADER])
      yield* payloadsOf("Payload", (message as Header).fields[key], repacks, which);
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
    repacks.push(() => Object.assign(box, { value: encode(kind, content) }));
    yield* payloadsOf(kind, content, repacks, which);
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
  const { [NOTES_KEY]: notes, [SEALED_NOTES_KEY]: sealed, ...metadata } = Object.fromEntries(copies);
  const second = sealed ? decode("Payload", sealed) : notes && JSON_PLAIN(notes);
  return [{ metadata, data: payload.data }, ...(second ? [{ metadata: { ...second.metadata }, data: second.data }] : [])];
}

/** Changes a decoded message in place. */
export async function convert<N extends keyof Messages>(
  name: N,
  message: Messages[N],
  codec: Codec,
  direction: keyof Codec,
  byteCountMax = Infinity,
): Promise<void> {
  const repacks: (() => void)[] = [];
  const payloads = [...payloadsOf(name, message, repacks)];
  if (!payloads.length) return;
  const groups = payloads.map(apart);
  const count = groups.flat().length;
  const changed = await codec[direction](groups.flat());
  if (changed?.length !== count) {
    throw new UsageError(`the codec has made ${changed?.length} payloads of ${count}: return one for each`);
  }
  let next = 0;
  for (const [index, payload] of payloads.entries()) {
    const [encoded, sealed] = groups[index].map(() => encode("Payload", changed[next++] as Init<Payload>));
    checkSize(encoded.length + (sealed ? sealed.length + ENTRY_BYTE_COUNT : 0), "an encoded value", byteCountMax);
    let { metadata, data } = decode("Payload", encoded);
    if (sealed) {
      const notes = decode("Payload", sealed);
      const isOpen = direction === "decode" || (encodingOf(notes) === "json/plain" && Object.keys(notes.metadata).length === 1);
      metadata = { ...metadata, ...(isOpen ? { [NOTES_KEY]: notes.data } : { [SEALED_NOTES_KEY]: sealed }) };
    }
    Object.assign(payload, { metadata, data });
  }
  for (const repack of repacks) repack();
}
