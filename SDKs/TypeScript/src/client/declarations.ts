// A worker tells the cluster its app's limits, rates and schedules for as long as it serves. The cluster decides what changes.

import { setTimeout as sleep } from "node:timers/promises";
import { PASSING_CODES } from "../wire/channel";
import type { Init } from "../wire/protobuf";
import type * as api from "../wire/schema";
import { type Client, codeOf } from "./client";
import { type Declaration, storeDeclared } from "./schedules";

const RETRY_MILLISECONDS = 1_000;
// A server may be upgraded, and a role granted.
const REFUSED_MILLISECONDS = 15_000;

type Request = Init<api.DeclareRequest> & { schedules: Declaration[]; limits: Init<api.DeclaredLimit>[] };

/** It works in the background. One group keeps the declarations, and the others have work while that is down. */
export class Declarations {
  private readonly logger = this.client.settings.logger;
  private readonly subject = `the app '${this.request.app}'`;
  private readonly answered: Promise<void>;
  private warnings: readonly string[] = [];
  private refusal: unknown;
  private isAnswered = false;
  private isDetached = false;
  isCancelled = false;

  constructor(
    private readonly client: Client,
    private readonly request: Request,
  ) {
    this.answered = new Promise((resolve) => void this.repeat(resolve));
  }

  private async repeat(answer: () => void): Promise<void> {
    while (!this.isCancelled && !this.client.channel.isClosed) {
      let pause = REFUSED_MILLISECONDS;
      try {
        pause = await this.declare();
      } catch (error) {
        if (PASSING_CODES.includes(codeOf(error)) || this.client.channel.isClosed) {
          await sleep(RETRY_MILLISECONDS, undefined, { ref: false });
          continue;
        }
        if (this.isDetached && String(error) !== String(this.refusal)) {
          this.logger.error(`a declaration of ${this.subject} is refused: ${error}. Correct it, and serve the app again`);
        }
        this.refusal = error;
      }
      this.isAnswered = true;
      answer();
      await sleep(pause, undefined, { ref: false });
    }
  }

  /** Returns the milliseconds until the next call. */
  private async declare(): Promise<number> {
    const { schedules, limits } = this.request;
    try {
      const { changes, differences, repeatMilliseconds } = await this.client.ask("Declare", this.request);
      // A start prints nothing. The node logs its additions.
      for (const change of this.isDetached ? changes : []) this.logger.info(`${this.subject}: ${change}`);
      this.warn(differences);
      return repeatMilliseconds;
    } catch (error) {
      if (codeOf(error) === "UNIMPLEMENTED") {
        for (const schedule of this.isAnswered ? [] : schedules) await storeDeclared(this.client, schedule);
      } else if (codeOf(error) !== "PERMISSION_DENIED") throw error;
      else if (schedules.length + limits.length) {
        this.warn(["its schedules and limits cannot follow the code: give this worker the role application"]);
      }
      return REFUSED_MILLISECONDS;
    }
  }

  private warn(warnings: readonly string[]): void {
    for (const warning of warnings) if (!this.warnings.includes(warning)) this.logger.warn(`${this.subject}: ${warning}`);
    this.warnings = warnings;
  }

  /** Throws a refusal of schedules that comes within this time. */
  async wait(milliseconds: number): Promise<void> {
    if (!this.request.schedules.length) return;
    await new Promise((resolve) => {
      const timer = setTimeout(resolve, milliseconds);
      this.answered.then(resolve).then(() => clearTimeout(timer));
    });
    if (!this.refusal) return;
    this.isCancelled = true;
    throw this.refusal;
  }

  detach(): void {
    this.isDetached = true;
    if (this.request.schedules.length && !this.isAnswered) {
      this.logger.warn(`${this.subject} is up, and will declare its schedules once the cluster responds`);
    }
  }
}
