// Checks the open runs, the states and the schedules of an app, straight from the cluster. It only reads.

import { type Client, codeOf, except } from "../client/client";
import type { Definition } from "../client/definition";
import type { Host } from "../replay/host";
import { checkRuntime } from "../replay/runtime";
import type { Model } from "../values/models";
import { conditions } from "../wire/attributes";
import type { HistoryEvent, NewWorkflowExecutionInfo, Payload, WorkflowExecutionInfo } from "../wire/schema";
import { survey } from "../wire/transfers";
import { describe, EXIT_CODES, Report } from "./report";
import { checkHistory, isClosed } from "./verdicts";

// The histories or states that are in memory at a time.
const CONCURRENCY = 8;
const PAGE_ITEM_COUNT = 1_000;
const PROGRESS_MILLISECONDS = 2_000;
type App = Host["app"] & { readonly build?: string; readonly definitions: ReadonlyMap<string, Definition> };

/** Runs that are pinned to another build never meet this code. */
function openRuns({ queue, build }: App): string {
  const unpinned = ["TemporalWorkflowVersioningBehavior IS NULL", "TemporalWorkflowVersioningBehavior != 'Pinned'"];
  const own = build ? conditions({ TemporalWorkerDeploymentVersion: `${queue}:${build}` }) : [];
  return `${conditions({ TaskQueue: queue })} AND CloseTime IS NULL AND (${[...unpinned, ...own].join(" OR ")})`;
}

class Check {
  readonly report = new Report();
  runCount = 0;
  stateCount = 0;
  scheduleCount = 0;
  private listedCount = 0;
  private shown = performance.now();
  private readonly host: Host;

  constructor(
    private readonly app: App,
    private readonly client: Client,
    private readonly queues: readonly string[],
  ) {
    this.host = { app, client, logger: client.settings.givenLogger, checked: (packed, what) => client.checked(packed, what) };
  }

  async everything(): Promise<void> {
    const { client } = this;
    this.checkDeclarations();
    const query = openRuns(this.app);
    this.listedCount = (await client.ask("CountWorkflowExecutions", { query })).count;
    let nextPageToken: Buffer | undefined;
    do {
      const page = await client.ask("ListWorkflowExecutions", { query, pageSize: PAGE_ITEM_COUNT, nextPageToken });
      await this.each(page.executions, (listed) => this.checkRun(listed));
      nextPageToken = page.nextPageToken;
    } while (nextPageToken.length);
    for (const [objectClass, { model }] of this.app.classes) {
      await client.requireObjects(objectClass);
      let pageToken = "";
      do {
        const page = await client.ask("ListObjects", { objectClass, pageSize: PAGE_ITEM_COUNT, pageToken });
        await this.each(page.objects, ({ key }) => this.checkState(model, key));
        pageToken = page.nextPageToken;
      } while (pageToken);
    }
    do {
      // The memos stay encoded, because other apps may have other codecs.
      const request: Buffer = client.encode("ListSchedules", { maximumPageSize: PAGE_ITEM_COUNT, nextPageToken });
      const page = await client.channel.send("ListSchedules", request);
      await this.each(page.schedules, ({ scheduleId }) => this.checkSchedule(scheduleId));
      nextPageToken = page.nextPageToken;
    } while (nextPageToken.length);
    await this.findMissingClasses();
  }

  private async each<T>(page: T[], check: (item: T) => Promise<void>): Promise<void> {
    const items = page.values();
    const takeTurns = async (): Promise<void> => {
      for (const item of items) {
        await check(item);
        if (performance.now() - this.shown < PROGRESS_MILLISECONDS) continue;
        this.shown = performance.now();
        console.error(`${this.runCount} of ${this.listedCount} runs, ${this.stateCount} states`);
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, takeTurns));
  }

  /** Without the cluster or the store, each further item would wait in vain. */
  private noteUnread(subject: string, name: string, error: unknown): void {
    if (["UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED"].includes(codeOf(error))) throw error;
    this.report.add("could not be checked", subject, name, error);
  }

  private async checkRun({ execution: { workflowId }, type }: WorkflowExecutionInfo): Promise<void> {
    const { client } = this;
    const subject = `runs of ${type.name}`;
    let events: HistoryEvent[] | undefined;
    try {
      // The id's newest run may have continued the listed one, or have ended meanwhile.
      events = await client.history({ execution: { workflowId } }).catch(except("NOT_FOUND"));
      if (events?.[0].workflowExecutionStartedEventAttributes.taskQueue.name !== this.app.queue || isClosed(events)) return;
      await this.followMoves(workflowId, events);
      await client.channel.transfers.fetch(survey(events), { patience: client.settings.timeout });
    } catch (error) {
      return this.noteUnread(subject, workflowId, error);
    }
    const noteChange = (change: string): void => this.report.add("with a changed wait", subject, workflowId, change);
    await checkHistory(this.host, this.queues, workflowId, events, noteChange).catch((error) =>
      this.report.add("would stall", subject, workflowId, error),
    );
    this.runCount++;
  }

  /** Gives the events of open steps their present queues, because no event records that an operator has moved one. */
  private async followMoves(workflowId: string, events: HistoryEvent[]): Promise<void> {
    const scheduled = events.map((event) => event.activityTaskScheduledEventAttributes).filter((step) => step.activityId);
    if (!scheduled.length) return;
    const steps = new Map(scheduled.map((step) => [step.activityId, step]));
    const described = await this.client.describe(workflowId).catch(except("NOT_FOUND"));
    for (const { activityId, activityOptions } of described?.pendingActivities ?? []) {
      const step = steps.get(activityId);
      if (step) step.taskQueue = activityOptions.taskQueue;
    }
  }

  private async checkState(model: Model, key: string): Promise<void> {
    const subject = `states of ${model.name}`;
    let stored: Payload | undefined;
    try {
      stored = await this.client.readState(model.name, key);
    } catch (error) {
      return this.noteUnread(subject, key, error);
    }
    try {
      model.read(stored);
    } catch (error) {
      this.report.add("would stall", subject, key, error);
    }
    this.stateCount++;
  }

  /** No worker starts with a declaration that is refused. */
  private checkDeclarations(): void {
    for (const [name, definition] of this.app.definitions) {
      try {
        definition.declaration();
      } catch (error) {
        this.report.add("would stall", `schedules of ${name}`, `${this.app.queue}/${name}`, error);
      }
    }
  }

  /** A paused schedule counts, too. */
  private async checkSchedule(scheduleId: string): Promise<void> {
    const { app, client } = this;
    let action: NewWorkflowExecutionInfo | undefined;
    try {
      const request = client.encode("DescribeSchedule", { scheduleId });
      action = (await client.channel.send("DescribeSchedule", request).catch(except("NOT_FOUND")))?.schedule.action.startWorkflow;
      if (action?.taskQueue.name !== app.queue) return;
      await client.decoded(action.input);
    } catch (error) {
      return this.noteUnread("schedules", scheduleId, error);
    }
    const { name } = action.workflowType;
    try {
      const { schema } = app.definition(name).declared;
      const [input] = app.rules.unpackAll(action.input);
      if (schema) await app.rules.validated(input, schema, `the input of ${name}`);
    } catch (error) {
      this.report.add("would stall", `schedules of ${name}`, scheduleId, error);
    }
    this.scheduleCount++;
  }

  /** The list has the keys of a class together. */
  private async findMissingClasses(): Promise<void> {
    if (!this.client.limits.hasObjects) return;
    const reason = "No call of this code reaches these states. If you have renamed the class, give app.object its former name";
    let [pageToken, name, isMissing] = ["", "", false];
    do {
      const page = await this.client.ask("ListObjects", { pageSize: PAGE_ITEM_COUNT, pageToken });
      for (const { objectClass, key } of page.objects) {
        if (objectClass !== name) {
          name = objectClass;
          isMissing = !this.app.classes.has(name) && (await this.mayHaveServed(name));
        }
        if (isMissing) this.report.add("without a class in the code", `states of ${name}`, key, reason);
      }
      pageToken = page.nextPageToken;
    } while (pageToken);
  }

  /** A state does not say which app has stored it, but a call of its class does. All calls may have expired. */
  private async mayHaveServed(className: string): Promise<boolean> {
    const { client } = this;
    const [query] = conditions({ WorkflowType: className });
    let nextPageToken: Buffer | undefined;
    do {
      const request: Buffer = client.encode("ListWorkflowExecutions", { query, pageSize: 1, nextPageToken });
      const page = await client.channel.send("ListWorkflowExecutions", request);
      if (page.executions.length) return page.executions[0].taskQueue === this.app.queue;
      nextPageToken = page.nextPageToken;
    } while (nextPageToken.length);
    return true;
  }
}

/** Opens and closes the client, prints the report, and returns the exit code. */
export async function checkCluster(app: App, client: Client, queues: readonly string[]): Promise<number> {
  const check = new Check(app, client, queues);
  const { report } = check;
  const place = `'${app.queue}' in the namespace '${client.settings.namespace}' at ${client.settings.addresses[0].authority}`;
  const counts = (): string => `${check.runCount} runs and ${check.stateCount} states`;
  const print = (ending: string): void => console.log([...report.paragraphs(), ending].join("\n"));
  try {
    await checkRuntime();
    await client.open();
    await check.everything();
    const schedules = check.scheduleCount ? `, and ${check.scheduleCount} schedules` : "";
    print(`Checked ${counts()} of ${place}${schedules}: ${report.summary()}.`);
    return report.exitCode();
  } catch (error) {
    print(`The check of ${place} could not finish, after ${counts()}: ${describe(error)}`);
    return report.exitCode() || EXIT_CODES["could not be checked"];
  } finally {
    client.channel.close();
  }
}
