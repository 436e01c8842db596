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

  constructor(private readonly queue: string) {}

  add(client: Client): void {
    this.update([...this.open, client]);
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
    if (!other) return newest;
    // The newest connection may be that of another request.
    const problem = `the app '${this.queue}' is connected to ${targetOf(other)} and to ${targetOf(newest)}`;
    throw new UsageError(`${problem}: choose one with connection.use(() => …)`);
  }
}
