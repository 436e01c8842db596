// Lists and counts of a function's runs.

import { UsageError } from "../errors";
import type { RunFilter, RunInfo, RunPage, Status } from "../runs";
import { LENIENT } from "../values/rules";
import { conditions, unpackAttributes } from "../wire/attributes";
import { lengthOf } from "../wire/durations";
import { HAS_SUCCESSOR_ATTRIBUTE, PROGRESS_MEMO } from "../wire/names";
import { has } from "../wire/protobuf";
import type * as api from "../wire/schema";
import { checkNames } from "../wire/settings";
import { type Client, codeOf } from "./client";
import { type Named, namesOf } from "./runs";

const STATUSES: Record<number, Status> = {
  1: "running",
  2: "completed",
  3: "failed",
  4: "cancelled",
  5: "terminated",
  7: "timed out",
  8: "paused",
};
// The runs of one page, which is also the server's limit.
const PAGE_RUN_COUNT_MAX = 1_000;
// The moment of the list in milliseconds or 0, and the server's token.
const CURSOR = /^(\d{1,13})\.([\w-]{2,65536})$/;

export function statusOf(run: api.WorkflowExecutionInfo): Status {
  return STATUSES[run.status] ?? "running";
}

export function infoOf(run: api.WorkflowExecutionInfo): RunInfo {
  const [status, progress] = [statusOf(run), run.memo.fields[PROGRESS_MEMO]];
  return {
    id: run.execution.workflowId,
    status,
    started: new Date(lengthOf(run.startTime)),
    ended: status === "running" || status === "paused" ? undefined : new Date(lengthOf(run.closeTime)),
    attributes: unpackAttributes(run.searchAttributes),
    progress: progress && LENIENT.take(progress),
  };
}

function readCursor(cursor: string): [number, Buffer] {
  const parts = CURSOR.exec(cursor);
  if (parts) return [Number(parts[1]), Buffer.from(parts[2], "base64url")];
  throw new UsageError(
    `'${String(cursor).slice(0, 100)}' is no cursor: give \`after\` the one that the previous page has returned`,
  );
}

/** The runs of a function that match a filter, one for each id. */
export class Selection {
  private readonly common: string;
  private readonly status?: Status;

  constructor(
    private readonly client: Client,
    owner: Named,
    filter: RunFilter,
    otherOptions: string[] = [],
  ) {
    checkNames(filter, ["status", "where", ...otherOptions]);
    const { status, where = {} } = filter;
    const known = Object.values(STATUSES);
    if (status !== undefined && !known.includes(status)) {
      throw new UsageError(`there is no status '${String(status).slice(0, 100)}': use one of ${known.join(", ")}`);
    }
    this.status = status;
    const types = owner.formerNames?.length ? namesOf(owner) : owner.name;
    this.common = [...conditions({ WorkflowType: types, TaskQueue: owner.queue }), ...conditions(where)].join(" AND ");
  }

  async count(): Promise<number> {
    return (await this.client.ask("CountWorkflowExecutions", { query: this.query(0) }).catch(this.fail)).count;
  }

  async *all(): AsyncGenerator<RunInfo, void, undefined> {
    let after: string | undefined;
    do {
      const page = await this.page(PAGE_RUN_COUNT_MAX, after);
      yield* page.runs;
      after = page.cursor;
    } while (after);
  }

  async page(size = 50, after?: string): Promise<RunPage> {
    if (!Number.isInteger(size) || size < 1 || size > PAGE_RUN_COUNT_MAX) {
      throw new UsageError(`a page cannot have the size ${size}: give a whole number from 1 to ${PAGE_RUN_COUNT_MAX}`);
    }
    let [moment, position] = after ? readCursor(after) : [0, undefined];
    let [runs, token] = await this.read(this.query(moment), size, position);
    if (token.length && !after && this.status !== "paused" && !has(runs[runs.length - 1], "closeTime")) {
      moment = await this.lastChange(lengthOf(runs[0].startTime));
      [runs, token] = await this.read(this.query(moment), size);
    }
    // The server gives each full page a token, also the last one.
    const hasMore = token.length > 0 && (await this.read(this.query(moment), 1, token))[0].length > 0;
    return { runs: runs.map(infoOf), cursor: hasMore ? `${moment}.${token.toString("base64url")}` : undefined };
  }

  /**
   * Later pages leave out later starts, so they would miss an id that continues as new meanwhile.
   * With a `moment`, each id is represented by the run that it had then.
   */
  private query(moment: number): string {
    const newest = `${HAS_SUCCESSOR_ATTRIBUTE} = false${this.status ? ` AND ExecutionStatus = '${this.status.replace(" ", "")}'` : ""}`;
    if (!moment) return `${this.common} AND ${newest}`;
    const continued = `CloseTime > ${moment}000000 AND ExecutionStatus = 'ContinuedAsNew'`;
    return `${this.common} AND StartTime <= ${moment}000000 AND (${newest} OR ${continued})`;
  }

  /** A past moment, by which all selected runs had started. This machine's clock may differ from the cluster's. */
  private async lastChange(newestOpenStart: number): Promise<number> {
    const [[ended]] = await this.read(`${this.common} AND CloseTime > ${newestOpenStart}000000 AND CloseTime IS NOT NULL`, 1);
    return ended ? lengthOf(ended.closeTime) : newestOpenStart;
  }

  /** Skips empty pages. */
  private async read(query: string, pageSize: number, nextPageToken?: Buffer): Promise<[api.WorkflowExecutionInfo[], Buffer]> {
    for (;;) {
      const page = await this.client.ask("ListWorkflowExecutions", { query, pageSize, nextPageToken }).catch(this.fail);
      if (page.executions.length || !page.nextPageToken.length) return [page.executions, page.nextPageToken];
      nextPageToken = page.nextPageToken;
    }
  }

  private readonly fail = (error: Error): never => {
    if (codeOf(error) !== "INVALID_ARGUMENT") throw error;
    const remedy = this.client.isRaftoral ? "check `where` and `after`" : "lists of functions need a Raftoral cluster";
    throw new UsageError(`the server refuses the list (${error.message}): ${remedy}`);
  };
}
