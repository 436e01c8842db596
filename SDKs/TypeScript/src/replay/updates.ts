// Updates, by the messages of Temporal's update protocol.

import { Cancelled, intended, UsageError } from "../errors";
import { ending, failureOf } from "../values/failures";
import { decode, encode, type Init } from "../wire/protobuf";
import type * as api from "../wire/schema";
import { command } from "./commands";
import { attached } from "./isolation";
import type { Branch } from "./operation";
import { Scope } from "./scopes";
import { type RunState, scopes } from "./state";

export type Handler = (...args: unknown[]) => unknown;

function message<N extends "Acceptance" | "Rejection" | "Response">(
  id: string,
  kind: N,
  body: Init<api.Messages[N]>,
): Init<api.Message> {
  const typeUrl = `type.googleapis.com/temporal.api.update.v1.${kind}`;
  return { id: `${id}/${kind}`, protocolInstanceId: id, body: { typeUrl, value: encode(kind, body) } };
}

export class Updates {
  readonly handlers = new Map<string, { call: (scope: Scope, args: unknown[]) => unknown; validator?: Handler }>();
  runningCount = 0;
  /** Those that a reset has brought back. */
  private readonly admitted = new Map<string, { request: api.Request; messageId: string; eventId: number }>();
  private readonly begun = new Set<string>();
  private readonly outcomes = new Map<string, Init<api.Message>>();

  constructor(private readonly run: RunState) {}

  /** A handler sees the stores of the code that has registered it, but has a scope of its own. */
  register(name: string, origin: Branch | undefined, handler: Handler, validator?: Handler): void {
    const call = attached((scope: Scope, args: unknown[]) => scopes.run(Object.assign(scope, { origin }), handler, ...args));
    this.handlers.set(name, { call, validator: validator && attached(validator) });
  }

  /** Whether a handler waits for a step, a child or a signal that it sends. These end, whereas other waits may not. */
  areWorking(): boolean {
    return (
      this.runningCount > 0 && [...this.run.open.values()].some((operation) => operation.isWork && operation.scope?.updateId)
    );
  }

  admit(request: api.Request, eventId: number): void {
    this.admitted.set(request.meta.updateId, { request, messageId: `${request.meta.updateId}/request`, eventId });
  }

  begin(updateId: string, request: api.Request): void {
    if (this.begun.has(updateId)) return;
    const { input } = this.admitted.get(updateId)?.request ?? request;
    this.admitted.delete(updateId);
    this.begun.add(updateId);
    this.run.wake();
    this.run.seen?.wokenBy(`update ${updateId}`);
    this.handle(updateId, input);
  }

  forget(updateId: string): void {
    this.outcomes.delete(updateId);
    this.begun.delete(updateId);
  }

  private async handle(updateId: string, { name, args }: api.Input): Promise<void> {
    const scope = Object.assign(new Scope(this.run, undefined), { updateId, knowsCancellation: false });
    let outcome: Init<api.Outcome>;
    this.runningCount++;
    try {
      // A reset can go back to before the handler was registered.
      if (!this.handlers.has(name)) await this.run.until(() => this.handlers.has(name));
      const result = await this.handlers.get(name)?.call(scope, this.run.rules.unpackAll(args));
      this.run.checkAccess();
      outcome = { success: this.run.store([result], `the result of the update ${name}`) };
    } catch (error) {
      const cause = intended(error);
      if (!cause) return this.run.stall(error);
      outcome = {
        failure: cause instanceof Cancelled ? ending("Cancelled", "the run was cancelled") : failureOf(cause, this.run),
      };
    }
    scope.hasEnded = true;
    this.runningCount--;
    this.outcomes.set(updateId, message(updateId, "Response", { meta: { updateId }, outcome }));
  }

  private validate({ name, args }: api.Input): void {
    if (this.run.outcome) throw new UsageError("the function has ended, and waits only for its handlers and compensations");
    const known = this.handlers.get(name);
    if (!known) throw new UsageError(`the function has no update '${name}' now, but [${[...this.handlers.keys()]}]`);
    this.run.checkEncoded(args, `the input of the update ${name}`);
    if (this.run.inspect(known.validator ?? (() => true), this.run.rules.unpackAll(args)) === false)
      throw new RangeError("the validator has refused the update");
  }

  /** Comes after the events of a task. The acceptances are its first commands, so a replay has the same order. */
  async deliver(incoming: api.Message[], commands: Init<api.Command>[]): Promise<Init<api.Message>[]> {
    const { run } = this;
    const [arrivals, seemedLong] = [new Map(this.admitted), run.seemsLong];
    const answers: Init<api.Message>[] = [];
    const record = (answer: Init<api.Message>): void => {
      answers.push(answer);
      commands.push(command("protocolMessage", { messageId: answer.id }));
    };
    for (const { protocolInstanceId: id, id: messageId, eventId, body } of incoming) {
      if (!arrivals.has(id)) arrivals.set(id, { request: decode("Request", body.value), messageId, eventId });
    }
    // The server discards a task that only rejects updates, so its advice must not outlast it.
    run.seemsLong = run.isLong;
    for (const [id, { request, messageId, eventId }] of arrivals) {
      // The server ends these, or passes them to the next run.
      if (this.begun.has(id) || (run.outcome && (this.admitted.has(id) || run.closingCommand()))) continue;
      try {
        if (!this.admitted.has(id)) this.validate(request.input);
      } catch (error) {
        const names = {
          rejectedRequestMessageId: messageId,
          rejectedRequestSequencingEventId: eventId,
          rejectedRequest: request,
        };
        answers.push(message(id, "Rejection", { ...names, failure: failureOf(error, run) }));
        continue;
      }
      record(message(id, "Acceptance", { acceptedRequestMessageId: messageId, acceptedRequestSequencingEventId: eventId }));
      this.begin(id, request);
      await run.settle();
    }
    run.seemsLong = seemedLong;
    for (const outcome of this.outcomes.values()) record(outcome);
    this.outcomes.clear();
    return answers;
  }
}
