// Calls to whichever node answers: it keeps the links and the token, and repeats calls.

import { setTimeout as sleep } from "node:timers/promises";
import { CallError } from "../errors";
import { FrameLink } from "./http2";
import { LibraryLink } from "./library";
import { type Link, type Stream, UNSENT } from "./link";
import { BACKLOG_REASON, REFERENCE_ENCODING, SWITCH_REASON } from "./names";
import { Pace, POLL_METHODS, SLOW_MILLISECONDS, UNPACED_METHODS } from "./pace";
import { Peers } from "./peers";
import { decode, encode } from "./protobuf";
import type { HistoryEvent, Messages, WorkflowExecution } from "./schema";
import type { Settings } from "./settings";
import { reasonIn, refusesSize } from "./statuses";
import { type Place, Roster } from "./tables";
import { Transfers } from "./transfers";
import { TASK_METHODS } from "./unread";

// The connections of one client. Further calls wait for room.
const LINK_COUNT_MAX = 200;
// How often the token is fetched again. A refused one is fetched at once.
const TOKEN_MILLISECONDS = 30_000;
// The node is left after so many answers `UNAVAILABLE` in a row.
const UNAVAILABLE_COUNT_MAX = 3;
// The time between two connections while no node works. It grows as in gRPC's "Connection Backoff Protocol", but ends far
// below its 120 s, because a worker must be back before its leases end.
const [BACKOFF_MILLISECONDS_MIN, BACKOFF_MILLISECONDS_MAX] = [50, 1_000];
// A wait that fails after this time was held, and then ended by a proxy.
const HELD_MILLISECONDS_MIN = 900;
export const PASSING_CODES = ["UNAVAILABLE", "RESOURCE_EXHAUSTED", "DEADLINE_EXCEEDED", "ABORTED", "CANCELLED", "INTERNAL"];

export type MethodName = { [K in keyof Messages]: K extends `${infer Name}Response` ? Name : never }[keyof Messages];
export type RequestOf<N extends MethodName> = Messages[`${N}Request`];
export type AnswerOf<N extends MethodName> = Messages[`${N}Response`];

export interface CallOptions {
  /** For one attempt. It grows with the pace, unless `isPaced` is false. */
  timeout?: number;
  isPaced?: boolean;
  /** For all attempts that follow a failure. */
  patience?: number;
  /** A wait that was held ends as `DEADLINE_EXCEEDED`, whoever has ended it. */
  isWait?: boolean;
  signal?: AbortSignal;
  /** Is told when each attempt begins. */
  onTry?: (now: number) => void;
}

/** The errors of calls of which a try may have reached a node that has not refused it. */
export const errorsInDoubt = new WeakSet<CallError>();

/** Throws the error of a call that precedes the caller's own request. That has not been sent, and so is in no doubt. */
export function failBefore(error: unknown): never {
  errorsInDoubt.delete(error as CallError);
  throw error;
}

/** With their methods. All others belong to Temporal's `WorkflowService`. */
const SERVICES = Object.entries({
  "raftoral.WorkflowService": ["GetWorkerLimits", "Declare", "SetLimit", "ListLimits"],
  "raftoral.DiagnosisService": ["GetWaits"],
  "raftoral.StepService": ["GetPausedSteps", "AnswerStep", "FinishStep"],
  "raftoral.TimelineService": ["GetTimeline"],
  "raftoral.ObjectService": ["ReadObject", "ListObjects"],
  "temporal.api.operatorservice.v1.OperatorService": ["DeleteNamespace"],
  "temporal.api.testservice.v1.TestService": ["LockTimeSkipping", "UnlockTimeSkipping", "Sleep"],
});
const REFERENCE_MARK = Buffer.from(REFERENCE_ENCODING);

/** What all calls of a method share. */
const methods = new Map<MethodName, ReturnType<typeof methodOf>>();

function methodOf(name: MethodName): { path: string; answer: keyof Messages; isPaced: boolean; bringsTasks: boolean } {
  const [service = "temporal.api.workflowservice.v1.WorkflowService"] = SERVICES.find(([, names]) => names.includes(name)) ?? [];
  const path = `/${service}/${name === "Sleep" ? "UnlockTimeSkippingWithSleep" : name}`;
  const method = {
    path,
    answer: `${name}Response`,
    isPaced: !UNPACED_METHODS.includes(name),
    bringsTasks: TASK_METHODS.has(name),
  } as const;
  methods.set(name, method);
  return method;
}

/** Each attempt sends the same bytes, and so the same request id. */
class Call {
  place: Place | undefined = undefined;
  private readonly method = methods.get(this.name) ?? methodOf(this.name);
  private link?: Link;
  private stream?: Stream;
  private pause = 10;
  private began = 0;
  private turn = 0;
  private timeout = this.options.timeout ?? 10_000;
  private readonly isPaced = (this.options.isPaced ?? !this.options.isWait) && this.method.isPaced;
  private until?: number;
  private hasRenewed = false;
  private isInDoubt = false;

  constructor(
    private readonly channel: Channel,
    private readonly name: MethodName,
    private readonly data: Buffer,
    private readonly options: CallOptions,
    private readonly resolve: (answer: never) => void,
    private readonly reject: (error: unknown) => void,
  ) {}

  attempt(): void {
    if (!this.channel.calls.has(this)) return;
    this.began = performance.now();
    this.options.onTry?.(this.began);
    this.link = this.channel.freeLink();
    this.turn = this.channel.turn;
    if (this.isPaced) this.timeout = Math.max(this.timeout, this.channel.pace.milliseconds(this.began));
    this.stream = this.link?.call(this.method.path, this.data, this.timeout, (code, content) => this.ended(code, content));
    if (!this.link) this.failed("RESOURCE_EXHAUSTED", "this client has too many open calls");
  }

  private ended(code: string, content: Buffer | string): void {
    if (this.isPaced) this.noteSlowness(code, performance.now());
    if (typeof content === "string") {
      if (this.channel.calls.has(this)) this.failed(code, content);
      return;
    }
    this.channel.unavailableCount = this.channel.changeCount = 0;
    this.channel.hasSeenReference ||= content.length >= REFERENCE_MARK.length && content.includes(REFERENCE_MARK);
    try {
      this.resolve(decode(this.method.answer, content, this.method.bringsTasks) as never);
      this.channel.calls.delete(this);
    } catch {
      this.failed("INTERNAL", "the response cannot be read");
    }
  }

  private noteSlowness(code: string, now: number): void {
    if (now - this.began < SLOW_MILLISECONDS) return;
    if (code === "DEADLINE_EXCEEDED") this.channel.leave(this.turn);
    if (code === "DEADLINE_EXCEEDED" || (code === "OK" && !POLL_METHODS.includes(this.name))) {
      this.channel.pace.note(Math.min(now - this.began, this.timeout), now);
    }
  }

  private failed(code: string, text: string): void {
    const now = performance.now();
    if (code === UNSENT) {
      if (this.until) this.until += now - this.began;
      this.attempt();
      return;
    }
    this.until ??= now + (this.options.patience ?? this.channel.settings.timeout);
    if (code === "UNAVAILABLE" && this.link) this.channel.distrust(this.link);
    const { reason = "", metadata = {} } = reasonIn(this.stream?.fields) ?? {};
    if (reason === SWITCH_REASON) this.channel.switchAnnounced = now;
    const told = code === "UNAVAILABLE" ? this.channel.explain(text, this.turn, Boolean(this.stream?.id)) : text;
    // A retry would hide a key's full backlog from its caller, and let later calls overtake this one.
    const isPassing = PASSING_CODES.includes(code) && reason !== BACKLOG_REASON;
    const isTooLarge = refusesSize(code, text, this.data.length);
    if (this.stream?.id && (isPassing || code === "UNKNOWN") && !isTooLarge) this.isInDoubt = true;
    this.stream = undefined;
    if (code === "UNAUTHENTICATED" && !this.hasRenewed) {
      this.hasRenewed = true;
      this.channel.renewToken().then(() => this.attempt());
    } else if (isTooLarge) {
      const problem = `${this.name}: a request of ${this.data.length} bytes is too large (${text})`;
      this.cancel(new CallError("OUT_OF_RANGE", `${problem}: raise the limit of your proxy, or store large values elsewhere`));
    } else if (this.options.isWait && now - this.began >= HELD_MILLISECONDS_MIN && (isPassing || code === "UNKNOWN")) {
      this.cancel(new CallError("DEADLINE_EXCEEDED", `${this.name}: ${text}`));
    } else if (isPassing && now < this.until) {
      setTimeout(() => this.attempt(), (this.pause * (1 + Math.random())) / 2);
      this.pause = Math.min(1_000, 2 * this.pause);
    } else {
      this.cancel(Object.assign(new CallError(code, `${this.name}: ${told}`), { reason, metadata }));
    }
  }

  cancel(error: unknown = new CallError("CANCELLED", `${this.name}: the app has disconnected`)): void {
    this.channel.calls.delete(this);
    if (this.stream) this.link?.cancel(this.stream);
    if (error instanceof CallError && (this.isInDoubt || this.stream?.id)) errorsInDoubt.add(error);
    this.reject(error);
  }
}

export class Channel {
  readonly peers = new Peers(this.settings);
  readonly calls = new Roster<Call>();
  readonly pace = new Pace();
  readonly transfers = new Transfers(this.settings);
  /** Until a response may have had one, nothing searches messages for references. */
  hasSeenReference = false;
  switchAnnounced = -Infinity;
  turn = 0;
  unavailableCount = 0;
  /** The changes of the node since the last answer. */
  changeCount = 0;
  isClosed = false;
  /** The last `UNAVAILABLE` from a node that was reached. */
  private refusal?: { turn: number; text: string };
  private links: Link[] = [];
  private formerLinks: Link[] = [];
  // The links connect at `connectAt`, and those of the next node at `changeAt`.
  private connectAt = 0;
  private changeAt = 0;
  private timer?: NodeJS.Timeout;
  private renewal?: Promise<void>;

  constructor(readonly settings: Settings) {}

  async open(): Promise<void> {
    await this.settings.secureContext();
    this.peers.token = await this.settings.fetchToken();
    this.timer = setInterval(() => this.renewToken(), TOKEN_MILLISECONDS).unref();
  }

  close(): void {
    this.isClosed = this.transfers.isClosed = true;
    clearInterval(this.timer);
    for (const call of this.calls) call.cancel();
    for (const link of [...this.links, ...this.formerLinks]) link.close();
  }

  renewToken(): Promise<void> {
    const renew = async (): Promise<void> => {
      try {
        this.peers.token = await Promise.race([
          this.settings.fetchToken(),
          sleep(TOKEN_MILLISECONDS, this.peers.token, { ref: false }),
        ]);
      } catch (error) {
        this.settings.logger.error("cannot renew the token, so calls keep using the previous one:", error);
      }
      this.renewal = undefined;
    };
    this.renewal ??= renew();
    return this.renewal;
  }

  freeLink(): Link | undefined {
    for (const link of this.links) if (link.hasRoom()) return link;
    if (this.links.some((link) => !link.isOpen)) this.changeNode();
    if (this.links.length >= LINK_COUNT_MAX) return undefined;
    // Bun's `node:http2` drops the open calls at a GOAWAY, and with them the tasks that polls are about to bring.
    const Kind = this.settings.transport === "builtin" || process.versions.bun ? FrameLink : LibraryLink;
    this.links.push(new Kind(this.peers, this.turn, this.connectAt - performance.now()));
    return this.links.at(-1);
  }

  /** Until a node's turn comes again, its refusal tells more than that another node is out of reach. */
  explain(text: string, turn: number, wasSent: boolean): string {
    if (wasSent) this.refusal = { turn, text };
    const refusal = this.refusal;
    if (!refusal || turn <= refusal.turn || turn - refusal.turn >= this.peers.nodeCount()) return text;
    return `${refusal.text} (another node: ${text})`;
  }

  distrust(link: Link): void {
    if (!this.links.includes(link)) return;
    if (!link.isOpen || (++this.unavailableCount >= UNAVAILABLE_COUNT_MAX && this.mayLeave())) this.changeNode();
  }

  /** For a node that answers pings, but not a call. A link that still connects has a deadline of its own. */
  leave(turn: number): void {
    if (turn === this.turn && this.links[0]?.isGreeted && this.mayLeave()) this.changeNode();
  }

  /** While a shard is down every node fails, and the former links still have their polls. */
  private mayLeave(): boolean {
    return performance.now() >= this.changeAt && this.formerLinks.filter((former) => !former.isClosed).length < LINK_COUNT_MAX;
  }

  /** Open calls end where they are. */
  changeNode(): void {
    for (const link of this.links) link.isOpen = false;
    this.formerLinks = [...this.formerLinks, ...this.links].filter((link) => !link.isClosed);
    [this.links, this.unavailableCount] = [[], 0];
    this.turn++;
    // Each node gets its first try at once, and its later ones as often as if it were alone.
    const rounds = Math.floor(this.changeCount++ / this.peers.nodeCount());
    const backoff = Math.min(BACKOFF_MILLISECONDS_MIN * 1.6 ** rounds, BACKOFF_MILLISECONDS_MAX) / this.peers.nodeCount();
    this.connectAt = Math.max(performance.now(), rounds ? this.changeAt : 0);
    this.changeAt = this.connectAt + backoff * (0.8 + 0.4 * Math.random());
  }

  /** The history so far. Its values stay encoded, so the reader needs no codec, and fetches no large values. */
  async *storedEvents(execution: WorkflowExecution, maximumPageSize?: number): AsyncGenerator<HistoryEvent, void, undefined> {
    let nextPageToken: Buffer | undefined;
    do {
      const request = { namespace: this.settings.namespace, execution, nextPageToken, maximumPageSize };
      const page = await this.send("GetWorkflowExecutionHistory", encode("GetWorkflowExecutionHistoryRequest", request));
      yield* page.history.events;
      nextPageToken = page.nextPageToken;
    } while (nextPageToken.length);
  }

  /** The caller applies the codec. */
  send<N extends MethodName>(name: N, data: Buffer, options: CallOptions = {}): Promise<AnswerOf<N>> {
    const { signal } = options;
    let call: Call;
    const answer = new Promise<AnswerOf<N>>((resolve, reject) => {
      call = new Call(this, name, data, options, resolve, reject);
      this.calls.add(call);
      if (this.isClosed || signal?.aborted) call.cancel(signal?.reason);
      call.attempt();
    });
    if (!signal) return answer;
    const abort = (): void => call.cancel(signal.reason);
    signal.addEventListener("abort", abort);
    return answer.finally(() => signal.removeEventListener("abort", abort));
  }
}
