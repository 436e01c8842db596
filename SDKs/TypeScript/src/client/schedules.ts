// The schedules that functions declare, and those that code creates with arguments.

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { CallError, UsageError } from "../errors";
import type { Duration, StartOptions } from "../options";
import type { ScheduleHandle } from "../runs";
import { storedKey } from "../wire/attributes";
import { duration } from "../wire/durations";
import { REFERENCES_HEADER } from "../wire/formats";
import { LATEST_TIME_HEADER } from "../wire/names";
import type { Init } from "../wire/protobuf";
import * as api from "../wire/schema";
import { put } from "../wire/values";
import { type Client, codeOf, except } from "./client";
import type { Target } from "./handle";
import { namesOf } from "./runs";
import { REPEAT, Write } from "./writes";

const POLICIES = {
  wait: api.ScheduleOverlapPolicy.BUFFER_ALL,
  once: api.ScheduleOverlapPolicy.BUFFER_ONE,
  skip: api.ScheduleOverlapPolicy.SKIP,
};
const CHOICES = 'overlap: "wait" for a run for each missed time, "once" for one run with the latest, or "skip" for none';
export type Overlap = keyof typeof POLICIES;

export function checkOverlap(name: string, overlap: string | undefined): void {
  if (overlap === undefined || Object.keys(POLICIES).includes(overlap)) return;
  throw new UsageError(`the option overlap of ${name} is '${overlap}': give ${CHOICES}`);
}

export interface Declaration {
  scheduleId: string;
  schedule: Init<api.Schedule>;
}

/** Refuses the two forms that the server reads unlike other programs. 7 fields are only the server's, so they are clear. */
function checkCron(when: string | number, scheduleId: string): void {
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

function scheduleOf(
  when: string | number,
  start: Init<api.NewWorkflowExecutionInfo>,
  overlap: Overlap | undefined,
): Init<api.Schedule> {
  if (!overlap) {
    throw new UsageError(
      `${start.workflowType?.name} is scheduled, but does not say what becomes of the times that it misses in an outage, or while ` +
        `its previous run is open: give app.function or app.remote the option ${CHOICES}`,
    );
  }
  const spec = /[ @]/.test(String(when))
    ? { cronString: [String(when)] }
    : { interval: [{ interval: duration(when as Duration) }] };
  const header =
    overlap === "wait" ? start.header : { fields: { ...start.header?.fields, [LATEST_TIME_HEADER]: put(undefined) } };
  return { spec, action: { startWorkflow: { ...start, header } }, policies: { overlapPolicy: POLICIES[overlap] } };
}

/** The schedule keeps its pause, and its policies other than the overlap. */
function replaceSchedule(client: Client, id: string, known: api.DescribeScheduleResponse, schedule: Init<api.Schedule>) {
  const { state } = known.schedule;
  const policies = { ...known.schedule.policies, ...schedule.policies };
  // Without the token, the update could undo a pause that came after the read.
  const request = { scheduleId: id, requestId: randomUUID(), conflictToken: known.conflictToken };
  return client.ask("UpdateSchedule", { ...request, schedule: { ...schedule, state, policies } });
}

/** The memo has the times, by which `storeDeclared` tells whether the code has changed them. */
export function declaredSchedule(
  scheduleId: string,
  when: string | number,
  start: Init<api.NewWorkflowExecutionInfo>,
  overlap?: Overlap,
): Declaration {
  checkCron(when, scheduleId);
  const key = start.searchAttributes && storedKey(start.searchAttributes as api.SearchAttributes);
  const memo = { fields: { schedule: put(key === undefined ? String(when) : `${when} for ${key}`) } };
  const header = { fields: { [REFERENCES_HEADER]: put(undefined) } };
  return { scheduleId, schedule: scheduleOf(when, { ...start, header, memo }, overlap) };
}

/** Schedules that strict apps of 0.6 have stored have a further word. As a change, it would undo an operator's changes. */
function declaredTimes(schedule: Init<api.Schedule>): string {
  return String(schedule.action?.startWorkflow?.memo?.fields?.schedule?.data).replace(/ \(strict\)"$/, '"');
}

/** For a server that takes no declarations. An operator's changes stay until the times change, and a pause stays even then. */
export async function storeDeclared(client: Client, { scheduleId, schedule }: Declaration): Promise<void> {
  if (await client.ask("CreateSchedule", { scheduleId, schedule, requestId: randomUUID() }).catch(except("ALREADY_EXISTS")))
    return;
  const known = await client.ask("DescribeSchedule", { scheduleId });
  if (declaredTimes(known.schedule) === declaredTimes(schedule)) return;
  await replaceSchedule(client, scheduleId, known, schedule).catch((refusal) => {
    throw codeOf(refusal) === "FAILED_PRECONDITION" ? new CallError("ABORTED", "it was changed at the same time") : refusal;
  });
}

// How often one call tries to replace a schedule that others change at the same time.
const REPLACEMENT_COUNT_MAX = 20;
// The longest random pause grows by this with each try.
const BACKOFF_MILLISECONDS = 50;
const unlessMissing = except("NOT_FOUND");

/** Refuses the schedule of another function. The arguments stay encoded. */
async function describe(client: Client, target: Target, scheduleId: string): Promise<api.DescribeScheduleResponse> {
  const { name, queue } = target;
  const known = await client.channel.send("DescribeSchedule", client.encode("DescribeSchedule", { scheduleId }));
  const { workflowType, taskQueue } = known.schedule.action.startWorkflow;
  if (namesOf(target).includes(workflowType.name) && taskQueue.name === queue) return known;
  throw new UsageError(
    `the schedule '${scheduleId}' starts '${workflowType.name}' in the queue '${taskQueue.name}', ` +
      `and not '${name}' in '${queue}': choose another id`,
  );
}

export async function setSchedule(
  client: Client,
  target: Target & { readonly chosen: StartOptions; readonly declared: { overlap?: Overlap } },
  id: string,
  when: string | number,
  startWorkflow: Init<api.NewWorkflowExecutionInfo>,
): Promise<ScheduleHandle> {
  const unfit = (["delay", "id", "reuse", "join", "signal", "signalId"] as const).find(
    (name) => target.chosen[name] !== undefined,
  );
  if (unfit)
    throw new UsageError(`the schedule '${id}' cannot have the option ${unfit}, which is for a single start: leave it out`);
  if (namesOf(target).some((name) => id === `${target.queue}/${name}`)) {
    throw new UsageError(`the id '${id}' is reserved for the schedule that the function declares: choose another one`);
  }
  checkCron(when, id);
  const schedule = scheduleOf(when, startWorkflow, target.declared.overlap);
  for (let count = 1; ; count++) {
    try {
      const known = await describe(client, target, id).catch(unlessMissing);
      if (known) await replaceSchedule(client, id, known, schedule);
      else await client.ask("CreateSchedule", { scheduleId: id, schedule, requestId: randomUUID() });
      return new Scheduled(target, id, client);
    } catch (error) {
      const isRace = ["ALREADY_EXISTS", "NOT_FOUND", "FAILED_PRECONDITION"].includes(codeOf(error));
      if (!isRace || count === REPLACEMENT_COUNT_MAX) new Write("the change of", id, REPEAT, "schedule").fail(error);
    }
    await sleep(Math.random() * count * BACKOFF_MILLISECONDS);
  }
}

export class Scheduled implements ScheduleHandle {
  readonly #target: Target;
  readonly #creator?: Client;

  constructor(
    target: Target,
    readonly id: string,
    creator?: Client,
  ) {
    this.#target = target;
    this.#creator = creator;
  }

  pause(): Promise<void> {
    return this.patch("the pause of", { pause: "paused by the application" }, REPEAT);
  }

  resume(): Promise<void> {
    return this.patch("the resumption of", { unpause: "resumed by the application" }, REPEAT);
  }

  trigger(): Promise<void> {
    const remedy = "A second call could start a second run, so first check 'raftoral schedule describe'";
    return this.patch("the trigger of", { triggerImmediately: { overlapPolicy: api.ScheduleOverlapPolicy.BUFFER_ALL } }, remedy);
  }

  async delete(): Promise<void> {
    const client = await this.checkedClient().catch(unlessMissing);
    const write = new Write("the deletion of", this.id, REPEAT, "schedule");
    await client?.ask("DeleteSchedule", { scheduleId: this.id }).catch(unlessMissing).catch(write.fail);
  }

  private async checkedClient(): Promise<Client> {
    const client = this.#target.app.connected(this.#creator);
    await describe(client, this.#target, this.id);
    return client;
  }

  private async patch(what: string, patch: Init<api.SchedulePatch>, remedy: string): Promise<void> {
    const client = await this.checkedClient();
    const write = new Write(what, this.id, remedy, "schedule");
    await client.ask("PatchSchedule", { scheduleId: this.id, patch, requestId: randomUUID() }).catch(write.fail);
  }
}
