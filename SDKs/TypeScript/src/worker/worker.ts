// One app that serves its queue.

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { type Client, CONNECT_MILLISECONDS } from "../client/client";
import { Declarations } from "../client/declarations";
import type { Definition } from "../client/definition";
import type { Limits } from "../client/limits";
import { ignore, UsageError } from "../errors";
import type { ServeOptions } from "../options";
import type { Host } from "../replay/host";
import type { Step } from "../replay/operations";
import type { StepBody } from "../types";
import { milliseconds } from "../wire/durations";
import { WORKER_KEY_SUFFIX } from "../wire/formats";
import type { Init } from "../wire/protobuf";
import * as api from "../wire/schema";
import { CONNECT_OPTIONS } from "../wire/settings";
import { warnOfFirstBuild } from "./builds";
import { watchGlobals } from "./mistakes";
import { ABORT_MILLISECONDS } from "./phases";
import { openCountOf, Polls } from "./polls";
import { Presence } from "./presence";
import { Runs } from "./runs";
import { Steps } from "./steps";

export const SERVE_OPTIONS = [...CONNECT_OPTIONS, "queues", "only", "slots", "cache", "cacheBytes", "grace", "middleware"];
const TICK_MILLISECONDS = 100;
// How often a worker asks for the limits of its namespace.
const LIMITS_MILLISECONDS = 30_000;
// How long a start waits for its schedules: before it polls, so that a refused app usually takes no work, and then while it serves.
const [DECLARE_MILLISECONDS_BEFORE, DECLARE_MILLISECONDS_AFTER] = [500, 4_500];

type App = Host["app"] & {
  readonly build?: string;
  readonly definitions: ReadonlyMap<string, Definition>;
  readonly limits: Limits;
  readonly stepQueues: readonly string[];
};

function queuesOf(app: App, options: ServeOptions): string[] {
  const known = [...new Set([app.queue, ...app.stepQueues, ...(options.queues ?? [])])];
  const { only = known } = options;
  if (Array.isArray(only) && only.length && only.every((name) => known.includes(name))) return [...new Set(only)];
  const [given, choices] = [JSON.stringify(only), JSON.stringify(known)];
  throw new UsageError(`\`only\` is ${given}, and must list some of the queues ${choices}: declare others with app.stepQueue`);
}

export class Worker implements Host {
  readonly logger = this.client.settings.givenLogger;
  private readonly instance = randomUUID();
  readonly key = this.instance + WORKER_KEY_SUFFIX;
  readonly stickyQueue = {
    name: `${this.client.identity}-${this.instance}`,
    kind: api.TaskQueueKind.STICKY,
    normalName: this.app.queue,
  };
  readonly deploymentOptions?: Init<api.WorkerDeploymentOptions>;
  readonly slotCount = this.options.slots ?? 1_000;
  readonly steps: Steps;
  readonly runs: Runs;
  isStopping = false;
  findsMistakes = false;
  private readonly queues = queuesOf(this.app, this.options);
  private readonly grace = milliseconds(this.options.grace ?? "20s");
  private readonly polls: Polls<"PollWorkflowTaskQueue">[] = [];
  private timers: NodeJS.Timeout[] = [];
  private ticked = Infinity;
  /** Whether a lack of room has held a poll back. */
  private isShort = false;
  private unwatch = ignore;
  private declarations?: Declarations;
  private presence?: Presence;

  /** The worker of a test is not deployed: it has no build, declares no schedules, and sends no heartbeats. */
  constructor(
    readonly app: App,
    readonly client: Client,
    readonly options: ServeOptions,
    private readonly isDeployed = true,
  ) {
    if (typeof options.queues === "string")
      throw new UsageError(`the option \`queues\` is a string: pass an array of names, such as ["${options.queues}"]`);
    for (const name of ["slots", "cacheBytes"] as const) {
      if (!((options[name] ?? 1) >= 1))
        throw new UsageError(`the option \`${name}\` is ${options[name]}, and must be at least 1`);
    }
    if (!app.definitions.size && !app.classes.size)
      throw new UsageError(`the app '${app.queue}' has no functions: import their modules first, or use connect`);
    if (app.build && isDeployed) {
      this.deploymentOptions = {
        deploymentName: app.queue,
        buildId: app.build,
        workerVersioningMode: api.WorkerVersioningMode.VERSIONED,
      };
    }
    this.steps = new Steps(this, this.slotCount);
    this.runs = new Runs(this);
    this.runs.cache.onRoom = () => {
      if (this.isShort) this.poll();
    };
  }

  checked(packed: api.Payloads, what: string): api.Payloads {
    return this.client.checked(packed, what);
  }

  /** With builds, only the server knows which one is current. */
  takesStart(definition: Definition): boolean {
    const takesRuns = this.polls.length > 0 && this.isDeployed && !this.isStopping;
    const hasRoom = this.runs.freeCount() > 0 && this.runs.cache.pollCount(false) > 0;
    return takesRuns && Boolean(definition.body) && !this.deploymentOptions && hasRoom;
  }

  bodyOf(step: Step): StepBody {
    return step.body;
  }

  report(workflowId: string, error: unknown): void {
    this.client.settings.logger.error(`the run ${JSON.stringify(workflowId)} waits for a fix:`, error);
  }

  /** Calls `serves` before the first step can begin. */
  async start(serves: () => void): Promise<void> {
    for (const name of this.app.classes.keys()) await this.client.requireObjects(name, CONNECT_MILLISECONDS);
    // The worker of a test declares no schedule, but refuses the same mistakes.
    const declared = [...new Set(this.app.definitions.values())].flatMap((one) => one.declaration() ?? []);
    const schedules = this.isDeployed ? declared : [];
    await this.app.limits.declare(this.client);
    const sender = { workerKey: this.isDeployed ? this.key : "", stepQueues: [...this.app.stepQueues] };
    const declarations = new Declarations(this.client, { ...this.app.limits.request(), ...sender, schedules });
    this.declarations = declarations;
    await declarations.wait(DECLARE_MILLISECONDS_BEFORE);
    const taker = { take: this.runs.take.bind(this.runs), poll: () => this.poll() };
    this.steps.start(this.queues);
    // Stalled runs reach a certain worker through its sticky queue, so one without a cache polls that, too.
    for (const queue of [{ name: this.app.queue }, this.stickyQueue]) {
      if (this.queues.includes(this.app.queue)) this.polls.push(new Polls(this, "PollWorkflowTaskQueue", queue, taker));
    }
    this.client.worker = this;
    const names = { queues: this.queues, objects: this.app.classes.keys(), functions: this.app.definitions.keys() };
    if (this.isDeployed) this.presence = new Presence(this, names);
    this.findsMistakes = this.client.limits.findsMistakes || !this.isDeployed;
    this.runs.cache.forcesReplays = this.findsMistakes && this.options.cache === undefined;
    if (this.findsMistakes) this.unwatch = watchGlobals(this);
    this.timers = [
      setInterval(() => this.tick(), TICK_MILLISECONDS),
      setInterval(() => this.client.learnLimits(), LIMITS_MILLISECONDS),
    ];
    // The polls report what is wrong with the connection.
    if (this.isDeployed && this.app.build) warnOfFirstBuild(this.client, this.app.queue, this.app.build).catch(ignore);
    serves();
    this.tick();
    try {
      await declarations.wait(DECLARE_MILLISECONDS_AFTER);
    } catch (error) {
      await this.stop();
      throw error;
    }
    declarations.detach();
  }

  private tick(): void {
    const now = performance.now();
    const lease = this.steps.keeper?.patience ?? this.app.lease;
    if (now - this.ticked > Math.max(1_000, lease / 5)) {
      this.client.settings.logger.warn(
        `the event loop has been blocked for ${Math.round(now - this.ticked)} ms, and running steps lose their leases after ` +
          `${lease} ms: move computations into a worker thread, or give their steps a longer lease`,
      );
    }
    this.ticked = now;
    this.steps.tick(now);
    this.runs.releaseQuiet(now);
    this.runs.cache.tick(now, this.steps.attempts);
    this.poll(true);
    this.presence?.tick(now);
  }

  private poll(isTick = false): void {
    const { runs } = this;
    for (const polls of this.polls) {
      polls.open(Math.min(runs.freeCount(), runs.cache.pollCount(polls.isSticky, isTick)) - polls.openCount);
    }
    this.isShort = this.polls.some((one) => one.openCount < one.wantedCount);
  }

  /** The server ends the polls. A poll that the worker cancelled could lose a task that is on its way. */
  async stop(): Promise<void> {
    this.isStopping = true;
    if (this.declarations) this.declarations.isCancelled = true;
    for (const taskQueue of this.queues) {
      const taskQueueTypes = [api.TaskQueueType.WORKFLOW, api.TaskQueueType.ACTIVITY];
      const request = { stickyTaskQueue: this.stickyQueue.name, workerInstanceKey: this.key, taskQueue, taskQueueTypes };
      this.client.ask("ShutdownWorker", request, { patience: 0 }).catch(ignore);
    }
    this.presence?.report();
    const isBusy = (): boolean => this.steps.attempts.size + this.steps.late.size + this.runs.turns.size > 0;
    this.steps.giveBackUnbegun();
    await this.drain(this.grace, isBusy);
    await this.drain(ABORT_MILLISECONDS + 1_000, isBusy);
    for (const { task, next } of this.runs.turns.values()) this.runs.stalls.giveBack(next?.task ?? task);
    await this.drain(1_000, () => this.runs.stalls.unsentCount > 0);
    const { timeout } = this.client.settings;
    // A process manager may kill the worker during this wait.
    for (const { news, lease } of this.steps.unconfirmed()) {
      this.client.settings.logger.warn(`the stopping worker waits up to ${timeout / 1_000} s to deliver the ${news} of ${lease}`);
    }
    await this.drain(timeout, () => this.steps.isDelivering());
    for (const execution of this.steps.unconfirmed()) execution.giveUp();
    await this.presence?.leave();
    this.timers.forEach(clearInterval);
    this.steps.keeper?.close();
    this.unwatch();
    this.runs.releaseQuiet(Infinity);
  }

  /** It always outlasts the polls, which have deadlines. Temporal's server leaves them open, and they could bring a retry. */
  private async drain(span: number, isBusy: () => boolean): Promise<void> {
    const end = performance.now() + span;
    while (openCountOf([...this.polls, ...this.steps.polls]) || (performance.now() < end && isBusy())) await sleep(10);
    this.steps.abandon();
  }
}
