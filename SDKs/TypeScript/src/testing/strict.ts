// A client that skips time, and a worker that replaces steps and throws its mistakes in the test.

import type { App } from "../app";
import { Client } from "../client/client";
import { ignore } from "../errors";
import type { Duration, ServeOptions } from "../options";
import type { Step } from "../replay/operations";
import type { StepBody } from "../types";
import type { AnswerOf, MethodName, RequestOf } from "../wire/channel";
import { duration } from "../wire/durations";
import type { Init } from "../wire/protobuf";
import type { Settings } from "../wire/settings";
import { Worker } from "../worker/worker";
import type { Replacements } from "./replacements";

/** The first mistake ends all waits of a test. */
export class Mistakes {
  private first?: { error: unknown; isSeen: boolean };
  private announce = ignore;
  private readonly announced = new Promise<void>((resolve) => {
    this.announce = resolve;
  });

  add(error: unknown): void {
    this.first ??= { error, isSeen: false };
    this.announce();
  }

  async guard<T>(work: Promise<T>): Promise<T> {
    await Promise.race([work, this.announced]);
    if (!this.first) return work;
    this.first.isSeen = true;
    throw this.first.error;
  }

  throwUnseen(): void {
    if (this.first && !this.first.isSeen) throw this.first.error;
  }
}

export class StrictClient extends Client {
  private waitingCount = 0;
  private clock: Promise<unknown> = Promise.resolve();

  constructor(
    settings: Settings,
    readonly mistakes: Mistakes,
  ) {
    super(settings);
  }

  private setClock(name: "LockTimeSkipping" | "UnlockTimeSkipping"): Promise<unknown> {
    this.clock = this.clock.then(() => this.ask(name, {}, { patience: 0 }));
    return this.clock;
  }

  async wait<N extends MethodName>(name: N, request: Init<RequestOf<N>>, signal?: AbortSignal): Promise<AnswerOf<N>> {
    // Only the wait for a result skips time. A test that reads a stream may be about to answer it.
    const skips = "historyEventFilterType" in request;
    try {
      if (skips && !this.waitingCount++) await this.setClock("UnlockTimeSkipping");
      return await this.mistakes.guard(super.wait(name, request, signal));
    } finally {
      if (skips && !--this.waitingCount) await this.setClock("LockTimeSkipping");
    }
  }

  async skip(span: Duration): Promise<void> {
    await this.mistakes.guard(this.ask("Sleep", { duration: duration(span) }, { timeout: 3_600_000, patience: 0 }));
  }
}

export class StrictWorker extends Worker {
  constructor(
    app: App,
    readonly client: StrictClient,
    readonly options: ServeOptions & { allowPauses?: boolean },
    private readonly replacements: Replacements,
  ) {
    super(app, client, options, false);
  }

  bodyOf(step: Step): StepBody {
    return this.replacements.bodyOf(step);
  }

  reportPause(workflowId: string, stepId: string, error: unknown): void {
    if (this.options.allowPauses || this.isStopping) return;
    const message = `the step ${stepId} of the run ${JSON.stringify(workflowId)} pauses, so the test gets its last error`;
    this.client.settings.logger.error(`${message}. To test a pause, pass allowPauses: true`);
    this.report(workflowId, error);
  }

  report(_: string, error: unknown): void {
    if (!this.isStopping) this.client.mistakes.add(error);
  }
}
