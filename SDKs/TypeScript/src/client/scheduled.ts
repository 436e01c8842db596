// The schedules that code creates, with arguments.

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { UsageError } from "../errors";
import type { StartOptions } from "../options";
import type { ScheduleHandle } from "../runs";
import type { Init } from "../wire/protobuf";
import * as api from "../wire/schema";
import { type Client, codeOf, except } from "./client";
import type { Target } from "./handle";
import { checkCron, replaceSchedule, specOf } from "./schedules";
import { REPEAT, Write } from "./writes";

// How often one call tries to replace a schedule that others change at the same time.
const REPLACEMENT_COUNT_MAX = 20;
// The longest random pause grows by this with each try.
const BACKOFF_MILLISECONDS = 50;
const unlessMissing = except("NOT_FOUND");

/** Refuses the schedule of another function. The arguments stay encoded. */
async function describe(client: Client, { name, queue }: Target, scheduleId: string): Promise<api.DescribeScheduleResponse> {
  const known = await client.channel.send("DescribeSchedule", client.encode("DescribeSchedule", { scheduleId }));
  const { workflowType, taskQueue } = known.schedule.action.startWorkflow;
  if (workflowType.name === name && taskQueue.name === queue) return known;
  throw new UsageError(
    `the schedule '${scheduleId}' starts '${workflowType.name}' in the queue '${taskQueue.name}', ` +
      `and not '${name}' in '${queue}': choose another id`,
  );
}

export async function setSchedule(
  client: Client,
  target: Target & { readonly chosen: StartOptions },
  id: string,
  when: string | number,
  startWorkflow: Init<api.NewWorkflowExecutionInfo>,
): Promise<ScheduleHandle> {
  const unfit = (["delay", "id", "reuse", "signal", "signalId"] as const).find((name) => target.chosen[name] !== undefined);
  if (unfit)
    throw new UsageError(`the schedule '${id}' cannot have the option ${unfit}, which is for a single start: leave it out`);
  if (id === `${target.queue}/${target.name}`) {
    throw new UsageError(`the id '${id}' is reserved for the schedule that the function declares: choose another one`);
  }
  checkCron(when, id);
  const schedule = { spec: specOf(when), action: { startWorkflow } };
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
