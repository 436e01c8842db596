// Tests of durable functions, on a server that skips time. Every workflow task replays its run. A mistake in a function is thrown
// at once, instead of leaving its run to wait for a fix. So is the last error of a step that pauses.

import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { isDeepStrictEqual } from "node:util";
import type { App } from "./app";
import { Client } from "./client/client";
import { disposable } from "./client/disposable";
import { UsageError } from "./errors";
import type { Codec, Duration, ServeOptions, Store } from "./options";
import { replayFile } from "./testing/histories";
import { Replacements } from "./testing/replacements";
import { Mistakes, StrictClient, StrictWorker } from "./testing/strict";
import type { Connection, StepBody } from "./types";
import { duration } from "./wire/durations";
import { checkNames, Settings } from "./wire/settings";
import { SERVE_OPTIONS } from "./worker/worker";

/** A test environment. Its clock skips to the next timer while a test waits for a result. */
export interface Environment extends Connection {
  readonly address: string;
  /** Moves the clock forward, and runs what becomes due. */
  skip(span: Duration): Promise<void>;
}

async function startServer(namespace: string, closers: (() => unknown)[]): Promise<string> {
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("RAFTORAL_")));
  const server = spawn("raftoral", ["test-server", "-n", namespace], { env, stdio: ["ignore", "pipe", "inherit"] });
  const kill = (): boolean => server.kill("SIGKILL");
  await once(server, "spawn").catch((cause) => {
    throw new UsageError(
      "tests need the program raftoral: put it on PATH, or set RAFTORAL_TEST_SERVER to a running test server",
      { cause },
    );
  });
  process.on("exit", kill);
  closers.push(kill, () => process.off("exit", kill));
  for await (const line of createInterface(server.stdout)) {
    const found = /test server .* at (\S+),/.exec(line);
    if (found) return found[1];
  }
  throw new UsageError("'raftoral test-server' has ended: see its output");
}

/** Keeps tests apart that share a server. It is deleted afterwards, because a run without a worker would stop the skipping. */
async function registerNamespace(settings: Settings, closers: (() => unknown)[]): Promise<void> {
  const client = new Client(settings);
  closers.push(() => client.channel.close());
  await client.channel.open();
  // This retention keeps all runs.
  await client.ask("RegisterNamespace", { workflowExecutionRetentionPeriod: duration("876000h") });
  closers.push(() => client.ask("DeleteNamespace", {}));
}

/**
 * Starts a test server, and serves the apps. `steps` maps step names to their replacements.
 *
 * `close` throws `UsageError` if a replacement was never used while a step ran for real.
 * A step that uses up its attempts and pauses throws its last error in the test, unless `allowPauses` is true.
 *
 * Meanwhile, all connections of the apps lead to this server. With `redirectAll: false`, one that names an address keeps it.
 */
export async function serve(
  apps: App | readonly [App, ...App[]],
  options: ServeOptions & { steps?: Record<string, StepBody>; redirectAll?: boolean; allowPauses?: boolean } = {},
): Promise<Environment> {
  checkNames(options, [...SERVE_OPTIONS, "steps", "redirectAll", "allowPauses"]);
  // The variables of a real cluster must not reach a test.
  const given = { namespace: "default", tls: false, token: "", tokenFile: "", cache: 0, grace: 0, ...options };
  const [mistakes, clients, closers]: [Mistakes, StrictClient[], (() => unknown)[]] = [new Mistakes(), [], []];
  const replacements = new Replacements(options.steps);
  const close = async (): Promise<void> => {
    while (closers.length) await closers.pop()?.();
    mistakes.throwUnseen();
    replacements.check();
  };
  try {
    const address = process.env.RAFTORAL_TEST_SERVER || (await startServer(given.namespace, closers));
    if (process.env.RAFTORAL_TEST_SERVER && !options.namespace) {
      given.namespace = `test-${randomUUID()}`;
      await registerNamespace(new Settings(address, given), closers);
    }
    const connections: Connection[] = [];
    const takes = ({ addresses }: Settings, hasAddress: boolean): boolean =>
      (options.redirectAll !== false || !hasAddress) && !isDeepStrictEqual(addresses, clients[0].settings.addresses);
    for (const app of [apps].flat()) {
      clients.unshift(new StrictClient(new Settings(address, given), mistakes));
      connections.unshift(await app.open(clients[0], new StrictWorker(app, clients[0], given, replacements)));
      const test = { client: clients[0], connection: connections[0], takes };
      app.tests.add(test);
      closers.push(() => app.tests.delete(test), connections[0].close);
    }
    const use = <T>(block: () => T): T => connections.reduce((inner, connection) => () => connection.use(inner), block)();
    return disposable({ address, close, use, skip: (span: Duration) => clients[0].skip(span) });
  } catch (error) {
    await close();
    throw error;
  }
}

/** Replays the app's runs from an export against the current code, and returns their count. It needs no server. */
export function replay(app: App, path: string, options: { codec?: Codec; store?: string | Store } = {}): Promise<number> {
  return replayFile(app, path, options.codec, options.store);
}
