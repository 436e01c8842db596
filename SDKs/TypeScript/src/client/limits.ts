// The limits and rates that an app declares. The cluster keeps and enforces them.

import { CallError, UsageError } from "../errors";
import { KEY_ATTRIBUTE } from "../wire/names";
import { has } from "../wire/protobuf";
import { type DeclaredLimit, type RunningLimit, TaskQueueType } from "../wire/schema";
import { type Client, codeOf } from "./client";

// The largest limit, and the largest rate in attempts per second.
const LIMIT_MAX = 2 ** 31 - 1;
// The smallest rate, in attempts per second. The server would round a tiny one to 0, which stops the queue.
const RATE_MIN = 1e-6;
// The caller lacks the role, or Temporal's server the call.
const CANNOT_CREATE = ["PERMISSION_DENIED", "UNIMPLEMENTED"];
const CANNOT_LIST: Record<string, string> = {
  UNIMPLEMENTED: "this server does not support them: use a Raftoral cluster, or remove them from the code",
  PERMISSION_DENIED:
    "this process has no permission to read them from the cluster: " +
    "give it the role application, or the role operator if it calls app.applyLimits()",
};

class Setting {
  private readonly isRate = this.option.startsWith("rate");
  private readonly perKey = this.option.endsWith("PerKey");
  private readonly limit: RunningLimit;

  /** It has one of the two names. */
  constructor(
    private readonly option: string,
    private readonly value: number,
    workflowType: string,
    taskQueue: string,
  ) {
    const attribute = workflowType && this.perKey ? KEY_ATTRIBUTE : "";
    this.limit = { workflowType, taskQueue, count: value, attribute, perKey: this.perKey && !attribute };
    const [fits, kind, least] = this.isRate ? [Number.isFinite, "a number", RATE_MIN] : [Number.isInteger, "an integer", 1];
    if (!fits(value) || value < least || value > LIMIT_MAX) {
      throw new UsageError(`${this} must be ${kind} from ${least} to ${LIMIT_MAX}`);
    }
  }

  toString(): string {
    const { workflowType, taskQueue } = this.limit;
    return `${this.option}=${this.value} of ${workflowType ? `the function '${workflowType}'` : `the step queue '${taskQueue}'`}`;
  }

  get declared(): DeclaredLimit {
    const { workflowType, taskQueue } = this.limit;
    return { workflowType, taskQueue, isRate: this.isRate, perKey: this.perKey, value: this.value };
  }

  overwrite(client: Client): Promise<unknown> {
    if (!this.isRate) return client.ask("SetLimit", { limit: this.limit });
    const update = { rateLimit: { requestsPerSecond: this.value } };
    return client.ask("UpdateTaskQueueConfig", {
      taskQueue: this.limit.taskQueue,
      taskQueueType: TaskQueueType.ACTIVITY,
      ...(this.perKey ? { updateFairnessKeyRateLimitDefault: update } : { updateQueueRateLimit: update }),
    });
  }

  async stored(client: Client, limits: RunningLimit[]): Promise<number | undefined> {
    const fields = ["workflowType", "taskQueue", "attribute", "perKey"] as const;
    if (!this.isRate) return limits.find((one) => fields.every((field) => one[field] === this.limit[field]))?.count;
    const request = { taskQueue: { name: this.limit.taskQueue }, taskQueueType: TaskQueueType.ACTIVITY, reportConfig: true };
    const { config } = await client.ask("DescribeTaskQueue", request);
    const rate = this.perKey ? config.fairnessKeysRateLimitDefault : config.queueRateLimit;
    return has(rate, "rateLimit") ? rate.rateLimit.requestsPerSecond : undefined;
  }
}

export class Limits {
  private readonly settings: Setting[] = [];
  /** How many of the settings each client has declared. A web process may import further functions after it has connected. */
  private readonly counts = new WeakMap<Client, number>();
  private readonly tries = new Map<Client, Promise<void>>();

  constructor(private readonly appName: string) {}

  add(functionName: string, queue: string, options: Record<string, number | undefined>): void {
    const given = Object.entries(options).filter((entry): entry is [string, number] => entry[1] !== undefined);
    this.settings.push(...given.map(([option, value]) => new Setting(option, value, functionName, queue)));
  }

  areDeclared(client: Client): boolean {
    return (this.counts.get(client) ?? 0) === this.settings.length;
  }

  /** Returns once the cluster has each setting. Concurrent callers share one try, and its error. */
  async declare(client: Client): Promise<void> {
    while (!this.areDeclared(client)) {
      const shared = this.tries.get(client) ?? this.create(client).finally(() => this.tries.delete(client));
      this.tries.set(client, shared);
      await shared;
    }
  }

  request(): { app: string; limits: DeclaredLimit[] } {
    return { app: this.appName, limits: this.settings.map((setting) => setting.declared) };
  }

  private async create(client: Client): Promise<void> {
    const settings = [...this.settings];
    try {
      await client.ask("Declare", this.request());
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      if (!CANNOT_CREATE.includes(error.code)) {
        const reason = error.message.replace(`${error.code}: `, "");
        const text = `cannot create the limits of the app '${this.appName}' in the cluster (${reason}), so nothing was started`;
        throw new CallError(error.code, `${text}: fix that cause, and try again`);
      }
      await this.requireAll(client, settings, error);
    }
    this.counts.set(client, settings.length);
  }

  private async requireAll(client: Client, settings: Setting[], refusal: CallError): Promise<void> {
    const limits = await this.listed(client);
    for (const setting of settings) {
      if ((await setting.stored(client, limits)) !== undefined) continue;
      throw new UsageError(
        `the cluster lacks ${setting}, and this process cannot create it (${refusal.message}): ` +
          "give this process the role application",
      );
    }
  }

  private async listed(client: Client): Promise<RunningLimit[]> {
    try {
      return (await client.ask("ListLimits", {})).limits.map((usage) => usage.limit);
    } catch (cause) {
      const problem = CANNOT_LIST[codeOf(cause)];
      throw problem ? new UsageError(`the app '${this.appName}' declares limits, but ${problem}`, { cause }) : cause;
    }
  }

  async apply(client: Client): Promise<void> {
    // Temporal's server would take the rates before it refuses a limit.
    if (this.settings.length) await this.listed(client);
    for (const setting of this.settings) await setting.overwrite(client);
  }
}
