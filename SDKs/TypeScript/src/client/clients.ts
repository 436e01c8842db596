// The open connections of an app, and which of them a call uses.

import { AsyncLocalStorage } from "node:async_hooks";
import { UsageError } from "../errors";
import type { Client } from "./client";

function targetOf({ settings }: Client): string {
  return `'${settings.namespace}' at ${settings.addresses.map((address) => address.authority).sort()}`;
}

export class Clients {
  /** The newest is last. */
  private open: Client[] = [];
  // These slow all promises of Node.js 20 down, but only once they are used.
  private readonly block = new AsyncLocalStorage<Client>();
  private readonly worker = new AsyncLocalStorage<object>();
  private workerCount = 0;
  private hasWarned = false;
  /** For each client, those that have opened while it did. Chance has made it the newer one. */
  private readonly rivals = new WeakMap<Client, WeakSet<Client>>();

  constructor(
    private readonly queue: string,
    private readonly isStrict: boolean,
  ) {}

  /** Call it when the client begins to open, and its result once it is open. */
  announce(client: Client): () => void {
    const earlier = this.open;
    return () => {
      const rivals = new WeakSet(this.open.filter((other) => !earlier.includes(other)));
      // Until the next tick, only the code that has awaited this connection continues.
      process.nextTick(() => this.rivals.set(client, rivals));
      this.update([...this.open, client]);
    };
  }

  remove(client: Client): void {
    this.update(this.open.filter((other) => other !== client));
  }

  /** Also call it when an open client begins to serve. */
  update(open = this.open): void {
    this.open = open;
    this.workerCount = open.filter((client) => client.worker).length;
  }

  use<T>(client: Client, block: () => T): T {
    return this.block.run(client, block);
  }

  /** Keeps a body from the connections of the app's other workers. */
  inStepOf<T>(worker: object, body: () => T): T {
    return this.workerCount > 1 ? this.worker.run(worker, body) : body();
  }

  /** A handle prefers the client of its start. Once that is closed, another for its namespace takes its place. */
  choose(preferred = this.block.getStore()): Client {
    if (preferred && this.open.includes(preferred)) return preferred;
    const namespace = preferred?.settings.namespace;
    const worker = this.worker.getStore();
    const fitting = this.open.filter((client) =>
      namespace ? client.settings.namespace === namespace : !worker || !client.worker || client.worker === worker,
    );
    const newest = fitting.at(-1);
    if (!newest) {
      const where = namespace ? ` to the namespace '${namespace}'` : "";
      throw new UsageError(`the app '${this.queue}' is not connected${where}: await app.serve() or app.connect() first`);
    }
    const other = fitting.find((client) => client !== newest && targetOf(client) !== targetOf(newest));
    if (other) this.doubt(newest, other, fitting);
    return newest;
  }

  /** The newest connection may be that of another request. */
  private doubt(newest: Client, other: Client, all: Client[]): void {
    const isChance = all.some((one) => one.settings.namespace !== newest.settings.namespace && this.rivals.get(newest)?.has(one));
    const message =
      `the app '${this.queue}' is connected to ${targetOf(other)} and to ${targetOf(newest)}: ` +
      "choose one with connection.use(() => …)";
    if (this.isStrict || isChance) throw new UsageError(message);
    if (!this.hasWarned) newest.settings.logger.warn(`${message}. Other calls use the newest`);
    this.hasWarned = true;
  }
}
