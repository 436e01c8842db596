// Finds the code that breaks replays, for the test helpers and for the workers of `raftoral dev`. Other workers never get here.

import { createRequire, syncBuiltinESMExports } from "node:module";
import type { Host } from "../replay/host";
import type { Run } from "../replay/run";
import { executingRun } from "../replay/scheduler";

const CLOCK = "reads the clock, which has another time in a replay: use await ctx.now(), or a step";
const RANDOM = "draws a random value, which is another one in a replay: use ctx.uuid() or ctx.random(), or a step";
const TIMER = "begins a timer that no history records: use await ctx.sleep(…)";
const FILE = "uses a file, which a replay does again: move that code into a step";
const CALL = "does I/O, which a replay does again: move that code into a step";
// These packages read a clock or draw on behalf of their caller. Other libraries do so for purposes of their own.
const PROXY = /node_modules\/(uuid|nanoid|ulid|dayjs|luxon|moment|date-fns)\//;
const LIBRARY = /node_modules\/|^(node|ext|bun):/;
// Nothing counts that happens within imports, logs and tracing.
const EXCUSED = /^node:internal\/(modules|console)\/|node_modules\/(pino|winston|logform|@opentelemetry|@sentry|dd-trace)\//;
const FRAME_COUNT_MAX = 50;

const watchers = new Set<Host>();
let restorers: (() => void)[] = [];

/** The `file:line` of each frame, beginning with this file. */
function callers(): string[] {
  const limit = Error.stackTraceLimit;
  Reflect.set(Error, "stackTraceLimit", FRAME_COUNT_MAX);
  const stack = String(new Error().stack).replaceAll("\\", "/");
  Reflect.set(Error, "stackTraceLimit", limit);
  return [...stack.matchAll(/^\s*at (?!async )(?:.*? \()?(.+:\d+):\d+\)?$/gm)].map((found) => found[1]);
}

/** The user's line that has caused the call. A library's I/O counts, too. In a bundle, all code looks like the SDK's. */
function culprit(mistake: string): string | undefined {
  const lines = callers();
  const own = lines[0]?.replace(/(worker\/)?[^/]*$/, "");
  // The SDK records what a schema draws while it reads a value.
  if (lines.some((line) => EXCUSED.test(line) || line.startsWith(`${own}wire/`) || line.startsWith(`${own}values/`)))
    return undefined;
  const isUsers = (line: string): boolean => !line.startsWith(own) && !LIBRARY.test(line);
  const line = lines.find((one) =>
    mistake === CALL ? isUsers(one) : !one.startsWith(`${own}worker/mistakes.`) && !PROXY.test(one),
  );
  return line && isUsers(line) ? line : undefined;
}

function check(mistake: string): void {
  const run = executingRun() as Run | undefined;
  if (!run || !watchers.has(run.host) || !run.rules.checksMistakes || run.isRepeating() || run.isLogging) return;
  const line = culprit(mistake);
  if (line) run.refuse(`at ${line}, the function ${mistake}`);
}

function watch(owner: object, names: string, mistake: string): void {
  for (const name of names.split(" ")) {
    const [original, property] = [Reflect.get(owner, name), Reflect.getOwnPropertyDescriptor(owner, name)];
    if (typeof original !== "function") continue;
    const checked = (args: unknown[]): unknown[] => {
      // A date from given parts reads no clock.
      if (name !== "Date" || !args.length) check(mistake);
      return args;
    };
    const traps: ProxyHandler<typeof Date> = {
      apply: (target, self, args) => Reflect.apply(target, self, checked(args)),
      construct: (target, args, kind) => Reflect.construct(target, checked(args), kind),
    };
    const value = new Proxy(original, traps);
    Reflect.defineProperty(owner, name, { value, configurable: true, writable: true, enumerable: property?.enumerable });
    restorers.push(() => (property ? Reflect.defineProperty(owner, name, property) : Reflect.deleteProperty(owner, name)));
  }
}

/** Replaces the globals by ones that check the calls of this worker's runs. Returns what ends that. */
export function watchGlobals(worker: Host): () => void {
  if (watchers.add(worker).size === 1) {
    const load = createRequire(process.execPath);
    for (const owner of [Date, performance]) watch(owner, "now", CLOCK);
    watch(globalThis, "Date", CLOCK);
    watch(Math, "random", RANDOM);
    watch(load("node:crypto"), "randomUUID randomBytes randomInt randomFillSync", RANDOM);
    watch(load("node:crypto").webcrypto, "randomUUID getRandomValues", RANDOM);
    watch(globalThis, "setTimeout setInterval", TIMER);
    watch(load("node:fs"), "readFileSync writeFileSync appendFileSync", FILE);
    watch(load("node:fs/promises"), "readFile writeFile appendFile", FILE);
    watch(globalThis, "fetch", CALL);
    watch(load("node:net").Socket.prototype, "connect", CALL);
    watch(load("node:child_process"), "spawn spawnSync execSync execFileSync", CALL);
    syncBuiltinESMExports();
  }
  return () => {
    if (!watchers.delete(worker) || watchers.size) return;
    for (const restore of restorers) restore();
    restorers = [];
    syncBuiltinESMExports();
  };
}
