// The three answers to a paused step. Each names one pause of one run, so a late or repeated answer cannot reach another.

import { isDeepStrictEqual } from "node:util";
import { UsageError } from "../errors";
import { comparable, withNotes } from "../values/rules";
import { decode } from "../wire/protobuf";
import type * as api from "../wire/schema";
import { checkNames } from "../wire/settings";
import { encodingOf } from "../wire/values";
import { type Client, codeOf } from "./client";
import { REPEAT, Write } from "./writes";

const PAUSE = /^(paused|doubt):([\w-]{1,64}):(\d{1,15}):(.+)$/s;

export function pauseOf(runId: string, step: api.PausedStep): string {
  return `${step.isSingleAttempt ? "doubt" : "paused"}:${runId}:${step.pauseId}:${step.activityId}`;
}

export class Pause {
  private readonly isInDoubt: boolean;
  private readonly names: { workflowId: string; runUuid: string; pauseId: number; activityId: string };

  constructor(
    private readonly client: Client,
    workflowId: string,
    text: string,
  ) {
    const parts = PAUSE.exec(text);
    if (!parts) {
      const shown = String(text).slice(0, 100);
      throw new UsageError(`'${shown}' names no pause: give the \`pause\` of a paused step that describe() has returned`);
    }
    this.isInDoubt = parts[1] === "doubt";
    this.names = { workflowId, runUuid: parts[2], pauseId: Number(parts[3]), activityId: parts[4] };
  }

  async retryOrFail(answer: "retry" | "fail", options: { evenIfActed?: boolean }): Promise<void> {
    checkNames(options, ["evenIfActed"]);
    if (this.isInDoubt && !options.evenIfActed) {
      throw new UsageError(
        `the step ${this.names.activityId} of '${this.names.workflowId}' may have acted. ` +
          `If it has, complete it with its result. If not, ${answer} it with { evenIfActed: true }`,
      );
    }
    await this.send(answer);
  }

  async complete(result: api.Payloads): Promise<void> {
    const { client } = this;
    const execution = { workflowId: this.names.workflowId, runId: this.names.runUuid };
    const payloads = result.payloads.map((one) => (encodingOf(one) === "json/plain" ? one : withNotes(one, { answer: true })));
    // A `StepResult` is no payload to the codec, so the value passes that within another request.
    const carrier = "SignalWorkflowExecution";
    const data = await client.seal(carrier, client.encode(carrier, { workflowExecution: execution, input: { payloads } }));
    try {
      await this.send("complete", decode(`${carrier}Request`, data).input.payloads[0]);
    } catch (error) {
      // The server knows a repetition by its bytes, which differ each time with a store, or a codec that encrypts.
      if (
        codeOf(error) !== "NOT_FOUND" ||
        !isDeepStrictEqual(await this.storedValues(execution), result.payloads.map(comparable))
      )
        throw error;
    }
  }

  private async send(answer: string, result?: api.StepResult): Promise<void> {
    const write = new Write(`the answer to the step ${this.names.activityId} of`, this.names.workflowId, REPEAT);
    await this.client.ask("AnswerStep", { ...this.names, answer, result }).catch(write.fail);
  }

  private async storedValues(execution: api.WorkflowExecution): Promise<unknown[]> {
    let scheduledId: number | undefined;
    for await (const event of this.client.channel.storedEvents(execution)) {
      if (event.activityTaskScheduledEventAttributes.activityId === this.names.activityId) scheduledId = event.eventId;
      const { scheduledEventId, result } = event.activityTaskCompletedEventAttributes;
      if (scheduledEventId === scheduledId) return (await this.client.decoded(result)).payloads.map(comparable);
    }
    return [];
  }
}
