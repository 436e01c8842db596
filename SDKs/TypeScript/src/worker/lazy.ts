// A worker that begins to serve once its cluster responds.

import { setTimeout as sleep } from "node:timers/promises";
import { codeOf } from "../client/client";
import { ignore } from "../errors";
import { PASSING_CODES } from "../wire/channel";
import { Worker } from "./worker";

// The wait before the next try. After each refusal it doubles, up to the maximum.
const [RETRY_MILLISECONDS_MIN, RETRY_MILLISECONDS_MAX] = [1_000, 30_000];

export class LazyWorker {
  private readonly stopping = new AbortController();
  private readonly started: Promise<Worker | undefined>;

  /** `model` has checked the options. It never runs, because a worker adapts to the server when it is made. */
  constructor(
    private readonly model: Worker,
    serves: () => void,
  ) {
    this.started = this.start(serves);
  }

  private async start(serves: () => void): Promise<Worker | undefined> {
    const { app, client, options, logger } = this.model;
    const { signal } = this.stopping;
    let pause = RETRY_MILLISECONDS_MIN;
    for (let patience = 0; !signal.aborted; patience = RETRY_MILLISECONDS_MAX) {
      try {
        await client.ready(signal, patience);
        const worker = new Worker(app, client, options);
        await worker.start(serves);
        return worker;
      } catch (error) {
        if (signal.aborted) break;
        const isOutage = PASSING_CODES.includes(codeOf(error));
        if (isOutage) logger.warn(`the app '${app.queue}' will serve once the cluster responds: ${error}`);
        else logger.error(`the app '${app.queue}' cannot serve, and will retry:`, error);
        pause = isOutage ? RETRY_MILLISECONDS_MIN : Math.min(2 * pause, RETRY_MILLISECONDS_MAX);
      }
      await sleep(pause, undefined, { signal }).catch(ignore);
    }
    return undefined;
  }

  async stop(): Promise<void> {
    this.stopping.abort();
    // Until a worker polls, there is nothing to deliver, and this ends the calls of its start.
    if (!this.model.client.worker) this.model.client.channel.close();
    await (await this.started)?.stop();
  }
}
