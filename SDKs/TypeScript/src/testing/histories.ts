// Replays the runs of an export.

import type { App } from "../app";
import { checkHistory } from "../check/verdicts";
import { UsageError } from "../errors";
import type { Codec, Store } from "../options";
import type { Host } from "../replay/host";
import { convert } from "../wire/codec";
import { duration } from "../wire/durations";
import { type Field, type Fields, Kind, Shape, type Type, typeOf } from "../wire/protobuf";
import { ContinueAsNewInitiator, EventType, type History } from "../wire/schema";
import { readText } from "../wire/settings";
import { openStore } from "../wire/stores";
import { survey, Transfers } from "../wire/transfers";

/** Of enums, times and durations, a replay needs only these three. */
function readValue({ name, kind, type }: Field, value: unknown): unknown {
  if (name === "eventType") return Reflect.get(EventType, String(value).replace("EVENT_TYPE_", ""));
  if (name === "initiator") return Reflect.get(ContinueAsNewInitiator, String(value).replace("CONTINUE_AS_NEW_INITIATOR_", ""));
  if (name === "startToFireTimeout") return duration(value as `${number}s`);
  if (kind === Kind.message) return readMessage(type, typeof value === "object" ? (value as Fields) : {});
  return kind === Kind.bytes ? Buffer.from(String(value), "base64") : kind === Kind.integer ? Number(value) || 0 : value;
}

function readMessage(type: Type, fields: Fields): unknown {
  const message: Fields = Object.create(type.defaults);
  for (const [name, value] of Object.entries(fields ?? {})) {
    const field = type.byName.get(name);
    const item = field?.shape === Shape.map && field.type.byName.get("value");
    if (item)
      message[name] = Object.fromEntries(Object.entries(value as Fields).map(([key, part]) => [key, readValue(item, part)]));
    else if (field) message[name] = Array.isArray(value) ? value.map((part) => readValue(field, part)) : readValue(field, value);
  }
  return message;
}

export async function replayFile(app: App, path: string, codec?: Codec, store?: string | Store): Promise<number> {
  const transfers = new Transfers({ codec, store: openStore(store), logger: console });
  const host: Host = { app, logger: console, checked: (packed) => packed };
  let count = 0;
  for (const [index, line] of (await readText(path)).split("\n").entries()) {
    let history: History;
    try {
      history = readMessage(typeOf("History"), JSON.parse(line.trim() || "{}").history) as History;
    } catch (error) {
      throw new UsageError(`${path}, line ${index + 1}: ${error}. Use a file from 'raftoral export --format lines'`);
    }
    if (history.events[0]?.workflowExecutionStartedEventAttributes.taskQueue.name !== app.queue) continue;
    if (codec) await convert("History", history, codec, "decode");
    await transfers.fetch(survey(history.events), { patience: 0 });
    const { workflowId } = history.events[0].workflowExecutionStartedEventAttributes;
    await checkHistory(host, [app.queue, ...app.stepQueues], workflowId, history.events).catch((cause) => {
      throw new UsageError(`the run '${workflowId}' does not replay: ${cause}`, { cause });
    });
    count++;
  }
  if (!count) throw new UsageError(`${path} has no run of the queue '${app.queue}'`);
  return count;
}
