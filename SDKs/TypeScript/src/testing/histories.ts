// Replays the runs of an export.

import type { App } from "../app";
import { UsageError } from "../errors";
import type { Codec, Store } from "../options";
import { Feed } from "../replay/feed";
import { isolated } from "../replay/isolation";
import { Run } from "../replay/run";
import { isOwnEnd, mismatch } from "../replay/verdict";
import { convert } from "../wire/codec";
import { duration } from "../wire/durations";
import { calledKey } from "../wire/object-ids";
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

/** A call whose method has never run: it has waited for its key, or a worker has refused it. */
function isUnbegunCall({ events }: History): boolean {
  const { workflowId, workflowType } = events[0].workflowExecutionStartedEventAttributes;
  if (calledKey(workflowId, workflowType.name) === undefined) return false;
  const taskCount = events.filter((event) => event.eventType === EventType.WORKFLOW_TASK_COMPLETED).length;
  const { type } = events[events.length - 1].workflowExecutionFailedEventAttributes.failure.applicationFailureInfo;
  return taskCount <= Number(type === "UnknownMethod" || type === "BadArguments");
}

async function check(app: App, { events }: History): Promise<void> {
  const run = new Run(
    { app, logger: console, checked: (packed) => packed },
    events[0].workflowExecutionStartedEventAttributes.workflowId,
    true,
  );
  try {
    await new Feed(run, events).advance();
    if (!run.closingCommand() && isOwnEnd(events[events.length - 1])) throw mismatch(run, events.length, "the end");
  } catch (cause) {
    throw new UsageError(`the run '${run.workflowId}' does not replay: ${cause}`, { cause });
  }
}

export async function replayFile(app: App, path: string, codec?: Codec, store?: string | Store): Promise<number> {
  const transfers = new Transfers({ codec, store: openStore(store), logger: console });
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
    if (!isUnbegunCall(history)) await isolated(() => check(app, history));
    count++;
  }
  if (!count) throw new UsageError(`${path} has no run of the queue '${app.queue}'`);
  return count;
}
