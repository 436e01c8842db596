// The schedules that functions declare.

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { CallError, UsageError } from "../errors";
import type { Duration } from "../options";
import { PASSING_CODES } from "../wire/channel";
import { duration } from "../wire/durations";
import { storedKey } from "../wire/flow-keys";
import { REFERENCES_HEADER } from "../wire/formats";
import type { Init } from "../wire/protobuf";
import type * as api from "../wire/schema";
import { put } from "../wire/values";
import { type Client, codeOf } from "./client";

const RETRY_MILLISECONDS = 1_000;
const ROLE_REMEDY = "serve the app once with the role application or operator";

export interface Declaration {
  scheduleId: string;
  when: string | number;
  start: Init<api.NewWorkflowExecutionInfo>;
}

/** Strict apps of release 0.6 have added a word. If that counted as a change, an upgrade would undo an operator's changes. */
function isDeclared(schedule: api.Schedule, declared: api.Payload): boolean {
  return String(schedule.action.startWorkflow.memo.fields.schedule?.data).replace(/ \(strict\)"$/, '"') === String(declared.data);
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
  logger.error(`cannot create or update the schedule ${scheduleId}: ${ROLE_REMEDY}`);
}

/** Refuses the two forms that the server reads unlike other programs. 7 fields are only the server's, so they are clear. */
export function checkCron(when: string | number, scheduleId: string): void {
  const fields = String(when)
    .split("#")[0]
    .split(/\s+/)
    .filter((word) => word && !word.includes("="));
  const subject = `the schedule '${when}' of ${scheduleId}`;
  if (fields.length === 6 && !/\d{4}/.test(fields[5])) {
    throw new UsageError(
      `${subject} has 6 fields, which begin with the minute and end with the year: ` +
        `write '${fields.join(" ")} *' if the first field means seconds, or else '${fields.slice(0, 5).join(" ")}'`,
    );
  }
  if ([5, 6].includes(fields.length) && ![fields[2], fields[4]].some((days) => days === "*" || days === "?")) {
    throw new UsageError(
      `${subject} names days of the month and of the week. Cron fires if either matches, but this server only if both do: ` +
        `write '0 ${[...fields, "*"].slice(0, 6).join(" ")}' for both, or make two schedules`,
    );
  }
}

export function specOf(when: string | number): Init<api.ScheduleSpec> {
  return /[ @]/.test(String(when)) ? { cronString: [String(when)] } : { interval: [{ interval: duration(when as Duration) }] };
}

/** The schedule keeps its pause and its policies. */
export function replaceSchedule(client: Client, id: string, known: api.DescribeScheduleResponse, schedule: Init<api.Schedule>) {
  const { state, policies } = known.schedule;
  // Without the token, the update could undo a pause that came after the read.
  const request = { scheduleId: id, requestId: randomUUID(), conflictToken: known.conflictToken };
  return client.ask("UpdateSchedule", { ...request, schedule: { ...schedule, state, policies } });
}

/** An operator's changes stay until the declaration changes, and a pause stays even then. */
async function declareSchedule(client: Client, { scheduleId, when, start }: Declaration): Promise<void> {
  const key = start.searchAttributes && storedKey(start.searchAttributes as api.SearchAttributes);
  const declared = put(key === undefined ? String(when) : `${when} for ${key}`);
  const header = { fields: { [REFERENCES_HEADER]: put(undefined) } };
  const schedule: Init<api.Schedule> = {
    spec: specOf(when),
    action: { startWorkflow: { ...start, header, memo: { fields: { schedule: declared } } } },
  };
  try {
    await client.ask("CreateSchedule", { scheduleId, schedule, requestId: randomUUID() });
  } catch (error) {
    if (codeOf(error) === "PERMISSION_DENIED") return checkSchedule(client, scheduleId, declared);
    if (codeOf(error) !== "ALREADY_EXISTS") throw error;
    const known = await client.ask("DescribeSchedule", { scheduleId });
    if (isDeclared(known.schedule, declared)) return;
    await replaceSchedule(client, scheduleId, known, schedule).catch((refusal) => {
      throw codeOf(refusal) === "FAILED_PRECONDITION" ? new CallError("ABORTED", "it was changed at the same time") : refusal;
    });
  }
}

/** Declares an app's schedules in the background. One group keeps them, and the others have work while that is down. */
export class Declarations {
  private readonly pending = new Set<string>();
  private readonly all: Promise<unknown>;
  private refusal: unknown;
  private isDetached = false;

  constructor(
    private readonly client: Client,
    schedules: Declaration[],
  ) {
    for (const { when, scheduleId } of schedules) {
      checkCron(when, scheduleId);
      this.pending.add(scheduleId);
    }
    this.all = Promise.all(schedules.map((one) => this.declare(one).then(() => this.pending.delete(one.scheduleId))));
  }

  private async declare(declaration: Declaration): Promise<void> {
    const [{ logger }, id] = [this.client.settings, declaration.scheduleId];
    for (;;) {
      try {
        return await declareSchedule(this.client, declaration);
      } catch (error) {
        if (this.client.channel.isClosed) return;
        if (!PASSING_CODES.includes(codeOf(error))) {
          this.refusal ??= error;
          if (this.isDetached) logger.error(`the schedule ${id} is refused: ${error}. Correct it, and serve the app again`);
          return;
        }
        logger.warn(`cannot create or update the schedule ${id}, and will retry: ${error}`);
      }
      await sleep(RETRY_MILLISECONDS, undefined, { ref: false });
    }
  }

  /** Throws a refusal that comes within this time. */
  async wait(milliseconds: number): Promise<void> {
    await new Promise((resolve) => {
      const timer = setTimeout(resolve, milliseconds);
      this.all.then(resolve).then(() => clearTimeout(timer));
    });
    if (this.refusal) throw this.refusal;
  }

  detach(): void {
    this.isDetached = true;
    const ids = [...this.pending].join(", ");
    if (ids) this.client.settings.logger.warn(`the app is up, and will declare the schedules ${ids} once the cluster responds`);
  }
}
