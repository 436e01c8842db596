// Executes the suite's programs through the public API of the TypeScript SDK. README.md describes the operations.
// Usage: interpreter.js serve|check ADDRESSES VERSION LEASE_SECONDS, in the folder of a round.

const { once } = require("node:events");
const { existsSync, openSync, readFileSync, writeSync } = require("node:fs");
const { setTimeout: pause } = require("node:timers/promises");
const { App, Cancelled, Failed, RetryLater } = require("raftoral");

const [MODE, ADDRESSES, VERSION, LEASE] = process.argv.slice(2);
const PLAN = JSON.parse(readFileSync("plan.json", "utf8"));
const LEDGER = openSync("ledger", "a");
const GATE_POLL_MILLISECONDS = 100;
const apps = new Map(PLAN.queues.map((queue) => [queue, new App(queue, { lease: 1000 * Number(LEASE) })]));

async function behave(name, node, attempt) {
  const isGateClosed = () => !existsSync(`gates/${name} ${node.label}`);
  const isEarly = attempt.number <= node.count;
  switch (node.does) {
    case "flake":
    case "lose response":
      if (isEarly) throw new Error("the service is down");
      break;
    case "exhaust":
      throw new Error("the service is down");
    case "outage":
      if (isGateClosed()) throw new Error("the response is lost");
      break;
    case "fail":
      throw new Failed("declined");
    case "delay":
      if (isEarly) throw new RetryLater("busy", { delay: node.ms });
      break;
    case "hold":
      while (isGateClosed()) await pause(GATE_POLL_MILLISECONDS, undefined, { signal: attempt.signal });
      break;
    case "overrun":
      while (attempt.number === 1 && isGateClosed()) await pause(GATE_POLL_MILLISECONDS);
  }
}

/** Returns the body of one step, which writes the begin and the end of each attempt. */
function effect(name, label, node = {}, current = {}) {
  const seen = { ...current };
  return async (attempt) => {
    const write = (event, fields) => {
      const entry = { event, case: name, run: attempt.workflowId, label, attempt: attempt.number, worker: process.pid };
      writeSync(LEDGER, `${JSON.stringify({ ...entry, version: VERSION, time: Date.now() / 1000, ...fields })}\n`);
    };
    write("begin", { key: node.form === "no ids" ? null : attempt.key, undone: node.isUndo ? attempt.undoneKey : null, seen });
    try {
      await behave(name, node, attempt);
    } catch (error) {
      write("end", { outcome: error instanceof Failed ? "failure" : error instanceof RetryLater ? "delay" : "error" });
      throw error;
    }
    write("end", { outcome: "result" });
    return `${attempt.number}@${process.pid}`;
  };
}

const accounts = apps.get(PLAN.queues[0]).object("Account", () => ({ labels: [] }));
const book = accounts.method("book", async (ctx, label) => {
  await ctx.step("act", effect(ctx.key, label));
  ctx.state.labels.push(label);
});

async function run(scope, nodes) {
  for (const node of nodes) await OPERATIONS[node.op](scope, node, node.label + scope.suffix);
}

function rethrowUnlessFailed(error) {
  if (!(error instanceof Failed)) throw error;
}

const OPERATIONS = {
  async step({ ctx, name, seen, isInSaga }, node, label) {
    const identity = (node.prefix ?? "") + label;
    if (node.condition) {
      const { patch, step, hasID, unless } = node.condition;
      if (!ctx.patched(patch, { step, id: hasID ? identity : undefined }) || (unless && ctx.patched(unless))) return;
    }
    const options = {
      formerNames: node.formerNames,
      attempts: node.attempts ?? 1000,
      backoff: node.backoff ?? 50,
      backoffMax: 2000,
    };
    options.onMaxAttempts = node.afterwards ?? "pause";
    if (node.name) options.id = identity;
    if (node.timeout) options.timeout = node.timeout;
    if (node.undo && isInSaga) options.undo = effect(name, `undo ${label}`, { isUndo: true });
    seen[label] = await ctx.step(node.name ?? identity, effect(name, label, node, seen), options);
  },
  async pair({ ctx, name, seen }, node, label) {
    for (const half of [`${label}/1`, `${label}/2`]) {
      seen[half] = await ctx.step(label, effect(name, half, node, seen), node.form === "same id" ? { id: 1 } : {});
    }
  },
  sleep: ({ ctx }, node) => ctx.sleep(node.ms),
  async receive({ ctx, seen }, node, label) {
    seen[label] = await ctx.receive(node.label, node.ms ? { timeout: node.ms, default: "none" } : {});
  },
  async poll({ ctx, seen }, node, label) {
    if (node.form === "shared") {
      const [first, second] = await Promise.all([1, 2].map(() => ctx.receive(node.label, { shared: true })));
      seen[label] = second === "2" ? first : `${first} and ${second}`;
      return;
    }
    if (node.form === "cancelled") {
      seen[label] = (await ctx.race([ctx.receive(node.label), ctx.sleep(node.ms)])) ?? (await ctx.receive(node.label));
      return;
    }
    let value;
    const wait = ctx.receive(node.label).then((received) => {
      value = received;
    });
    await Promise.race([wait, ctx.sleep(node.ms)]);
    seen[label] = value ?? (await ctx.receive(node.label));
  },
  fail() {
    throw new Failed("refused");
  },
  async all(scope, node) {
    const outcomes = await Promise.allSettled(node.branches.map((branch) => run(scope, branch)));
    const errors = outcomes.filter(({ status }) => status === "rejected").map(({ reason }) => reason);
    errors.forEach(rethrowUnlessFailed);
    if (errors.length) throw errors[0];
  },
  async race(scope, node, label) {
    const racers = node.branches.map((branch, index) => async (ctx) => {
      await run({ ...scope, ctx }, branch).catch(rethrowUnlessFailed);
      return String(index);
    });
    scope.seen[label] = await scope.ctx.race(racers);
  },
  async loop(scope, node) {
    for (let index = 0; index < node.count; index++) await run({ ...scope, suffix: `${scope.suffix}.${index}` }, node.body);
  },
  async catch(scope, node, label) {
    try {
      await run(scope, node.body);
    } catch (error) {
      const isSwallowed = error instanceof Cancelled && node.swallows;
      if (!isSwallowed) rethrowUnlessFailed(error);
      scope.seen[label] = isSwallowed ? "cancelled" : "failed";
    }
  },
  async finally(scope, node) {
    try {
      await run(scope, node.body);
    } finally {
      await scope.ctx.cleanUp((ctx) => run({ ...scope, ctx }, node.cleanup));
    }
  },
  saga: (scope, node) => scope.ctx.saga((ctx) => run({ ...scope, ctx, isInSaga: true }, node.body)),
  async child({ ctx, name, seen, suffix }, node, label) {
    const child = functions[0].options({ id: `${name}/${label}`, join: node.joins });
    const first = { case: name, body: node.label, suffix, seen: {} };
    const outcome = async (request) => {
      try {
        Object.assign(seen, await ctx.child(child, request));
        return "completed";
      } catch (error) {
        if (!(error instanceof Failed && node.again)) throw error;
        return "failed";
      }
    };
    if (node.detached) await ctx.startChild(child, first);
    else seen[label] = await outcome(first);
    if (node.again)
      seen[`${label}/again`] = await outcome(node.again === "same" ? first : { ...first, seen: { request: "other" } });
  },
  async call({ ctx, name, isInSaga }, node, label) {
    await ctx.child(book.of(name), label);
    if (node.undo && isInSaga) ctx.undoCall(book.of(name), `undo ${label}`);
  },
  async patch(scope, node, label) {
    const isPatched = scope.ctx.patched(node.label);
    scope.seen[label] = isPatched ? "new" : "old";
    await run(scope, isPatched ? node.body : node.otherwise);
  },
};

async function program(ctx, request) {
  const planned = PLAN.cases[request.case];
  const scope = { ctx, name: request.case, seen: { ...request.seen }, suffix: request.suffix };
  if (planned.isFed && !request.body && (await ctx.receive("item")) === "late") {
    await ctx.step("act", effect(scope.name, "late item"));
    return scope.seen;
  }
  // Only the last operation of a run can continue it, and the function must return that call.
  const nodes = planned[VERSION][request.body];
  const next = nodes.at(-1)?.op === "continue" ? nodes.at(-1) : undefined;
  await run(scope, next ? nodes.slice(0, -1) : nodes);
  return next ? ctx.continueAsNew({ case: scope.name, body: next.label, suffix: "", seen: scope.seen }) : scope.seen;
}

const functions = PLAN.functions.map(([queue, name]) => apps.get(queue).function(name, program));

async function main() {
  if (MODE === "check") {
    for (const app of apps.values()) await app.check(ADDRESSES);
  } else {
    const stopped = once(process, "SIGTERM");
    const workers = await Promise.all([...apps.values()].map((app) => app.serve(ADDRESSES, { grace: 1000, cache: PLAN.cache })));
    console.log("serving");
    await stopped;
    await Promise.all(workers.map((worker) => worker.close()));
  }
  // An ordinary exit would wait for bodies that run on.
  process.exit(0);
}

main();
