// The schedules that functions declare.

import { randomUUID } from "node:crypto";
import { UsageError } from "../errors";
import type { Duration } from "../options";
import { duration } from "../wire/durations";
import { FORMAT_HEADER } from "../wire/names";
import type { Init } from "../wire/protobuf";
import type * as api from "../wire/schema";
import { put } from "../wire/values";
import { type Client, codeOf } from "./client";

const ROLE_REMEDY = "serve the app once with the role application or operator";

function isDeclared(schedule: api.Schedule, declared: api.Payload): boolean {
  return Boolean(schedule.action.startWorkflow.memo.fields.schedule?.data.equals(declared.data));
}

/** For an app that may not change schedules. Another process may have declared this one. */
async function checkSchedule(client: Client, scheduleId: string, declared: api.Payload): Promise<void> {
  const { logger } = client.settings;
  try {
    if (isDeclared((await client.ask("DescribeSchedule", { scheduleId })).schedule, declared)) return;
  } catch (error) {
    if (codeOf(error) !== "NOT_FOUND") {
      return logger.warn(`cannot check the schedule ${scheduleId}: ${error}. If it is new or changed, ${ROLE_REMEDY}`);
    }
  }
  logger.error(`cannot declare the schedule ${scheduleId}: ${ROLE_REMEDY}`);
}

/** Many libraries begin 6 fields with the second. The server ends them with the year, so only a named year is clear. */
function ambiguityOf(line: string, scheduleId: string): string | undefined {
  const fields = line
    .split("#")[0]
    .split(/\s+/)
    .filter((word) => word && !word.includes("="));
  if (fields.length !== 6 || /\d{4}/.test(fields[5])) return undefined;
  return (
    `the schedule '${line}' of ${scheduleId} has 6 fields, which begin with the minute and end with the year: ` +
    `write '${fields.join(" ")} *' if the first is the second, or else '${fields.slice(0, 5).join(" ")}'`
  );
}

/** An operator's changes stay until the declaration changes, and a pause stays even then. */
export async function declareSchedule(
  client: Client,
  scheduleId: string,
  when: string | number,
  start: Init<api.NewWorkflowExecutionInfo>,
  isStrict: boolean,
): Promise<void> {
  const ambiguity = ambiguityOf(String(when), scheduleId);
  if (ambiguity && isStrict) throw new UsageError(ambiguity);
  if (ambiguity) client.settings.logger.warn(ambiguity);
  // Strictness is part of the declaration, so a rollback to 0.5.0 removes the header that would keep its workers out.
  const declared = put(isStrict ? `${when} (strict)` : String(when));
  const header = isStrict ? { fields: { [FORMAT_HEADER]: put(undefined) } } : undefined;
  const schedule: Init<api.Schedule> = {
    spec: /[ @]/.test(String(when)) ? { cronString: [String(when)] } : { interval: [{ interval: duration(when as Duration) }] },
    action: { startWorkflow: { ...start, header, memo: { fields: { schedule: declared } } } },
  };
  try {
    await client.ask("CreateSchedule", { scheduleId, schedule, requestId: randomUUID() });
  } catch (error) {
    if (codeOf(error) === "PERMISSION_DENIED") return checkSchedule(client, scheduleId, declared);
    if (codeOf(error) !== "ALREADY_EXISTS") throw error;
    const known = (await client.ask("DescribeSchedule", { scheduleId })).schedule;
    if (isDeclared(known, declared)) return;
    const { state, policies } = known;
    await client.ask("UpdateSchedule", { scheduleId, schedule: { ...schedule, state, policies }, requestId: randomUUID() });
  }
}
