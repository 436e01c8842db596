// No outcome of a call, a query or a stall is lost or misreported.

const { deepStrictEqual: equal, notStrictEqual: differs, rejects } = require("node:assert");
const { execFile } = require("node:child_process");
const { test } = require("node:test");
const { inspect, promisify } = require("node:util");
const { App, Failed } = require("raftoral");
const { serve } = require("raftoral/testing");
const { STRICT } = require("./rules");
const { OneRun } = require("./one_run");

const pack = (...values) => STRICT.pack(values, "a value");
const add = new App("other").remoteObject("Account", { queue: "bank" }).remoteMethod("add");
const pay = (ctx, key) => ctx.child(add.of(key), 1);
const callsOf = (run) => run.all("startChildWorkflowExecutionInitiated");

function callerOf(body) {
  const app = new App("queue");
  app.function("main", body);
  return app;
}

/** One workflow task on a new worker. */
async function advance(run, app) {
  run.deploy(app, { findsMistakes: true });
  const { stall } = await run.task();
  if (stall) throw stall;
}

/** Each event is "cancel", "timer", "go", or a call's index and end. Returns the keys of all calls, and the run's result or end. */
async function play(body, ...events) {
  const [run, app] = [new OneRun(), callerOf(body)];
  await advance(run, app);
  for (const event of events) {
    if (event === "cancel") run.add("workflowExecutionCancelRequested");
    else if (event === "timer") run.add("timerFired", { startedEventId: run.openTimers()[0].id });
    else if (event === "go") run.signal("go", "signal");
    else {
      const { id, workflowId } = callsOf(run)[event[0]];
      run.add(`childWorkflowExecution${event.slice(2)}`, { initiatedEventId: id, result: pack(workflowId.split("/")[3]) });
    }
    await advance(run, app);
  }
  const [result] = run.all("workflowExecutionCompleted").map((one) => STRICT.unpack(one.result));
  const end = result ?? ["Completed", "Canceled", "Failed"].find((kind) => run.all(`workflowExecution${kind}`).length);
  return `${callsOf(run).map((one) => one.workflowId.split("/")[3])}: ${end}`;
}

const inTime = async (ctx, racer) => (await ctx.race([racer, ctx.sleep("1h")])) ?? "late";

const transfer = (ctx) =>
  ctx.saga(async (ctx) => {
    await pay(ctx, "from");
    ctx.undoCall(add.of("back"), 1);
    return await pay(ctx, "to");
  });

test("a racer that completes by a call in spite of its cancellation wins", async () => {
  const fail = (ctx) => ctx.sleep("1h").then(() => Promise.reject(new Failed("late")));
  for (const body of [
    (ctx) => inTime(ctx, pay(ctx, "a")),
    (ctx) => inTime(ctx, (ctx) => ctx.saga((ctx) => pay(ctx, "a").finally(() => ctx.undoCall(add.of("back"), 1)))),
    (ctx) => ctx.race([pay(ctx, "a"), fail]),
    (ctx) => inTime(ctx, (ctx) => inTime(ctx, pay(ctx, "a"))),
  ]) {
    equal(await play(body, "timer", "0 Completed"), "a: a");
  }
  const body = (ctx) => inTime(ctx, transfer);
  equal(await play(body, "0 Completed", "timer", "1 Completed"), "from,to: to");
  equal(await play(body, "0 Completed", "timer", "1 Canceled", "2 Completed"), "from,to,back: late");
  equal(await play(body, "timer", "0 Completed", "1 Completed"), "from,back: late");
});

test("a saga waits for a race within it that has the result of a call", async () => {
  const timed = (then) => (ctx) =>
    ctx.saga(async (ctx) => {
      await pay(ctx, "from");
      ctx.undoCall(add.of("back"), 1);
      return then(ctx, await ctx.race([pay(ctx, "to"), ctx.receive("never")]));
    });
  const last = timed((_, result) => result);
  const earlier = timed((ctx) => ctx.undoCall(add.of("undo-to"), 1) ?? ctx.receive("never"));
  const events = ["0 Completed", "timer", "1 Completed"];
  equal(await play((ctx) => inTime(ctx, last), ...events), "from,to: to");
  equal(await play((ctx) => inTime(ctx, earlier), ...events, "2 Completed", "3 Completed"), "from,to,undo-to,back: late");
  equal(await play((ctx) => Promise.race([last(ctx), ctx.sleep("1h")]), ...events), "from,to: Completed");
});

test("a loser that only swallows its cancellation does not win", async () => {
  const swallow = (ctx) => pay(ctx, "a").then(() => ctx.receive("never").catch(() => "swallowed"));
  equal(await play((ctx) => inTime(ctx, swallow), "0 Completed", "timer"), "a: late");
});

test("a signal that a late call has displaced stays unread", async () => {
  const body = async (ctx) => {
    const results = [await ctx.race([pay(ctx, "a"), ctx.receive("go")]), await ctx.receive("go")];
    return `${results},${await pay(ctx, "b")}`;
  };
  equal(await play(body, "go", "0 Completed", "1 Completed"), "a,b: a,signal,b");
});

test("a cancelled race returns the result of its call, and the next wait gets the cancellation", async () => {
  const body = (rival) => (ctx) =>
    ctx.saga(async (ctx) => {
      await ctx.race([pay(ctx, "a"), rival(ctx)]);
      ctx.undoCall(add.of("back"), 1);
      await ctx.receive("never");
    });
  const [timed, hedged] = [body((ctx) => ctx.sleep("1h")), body((ctx) => pay(ctx, "b"))];
  equal(await play(timed, "cancel", "0 Completed", "1 Completed"), "a,back: Canceled");
  equal(await play(timed, "timer", "cancel", "0 Completed", "1 Completed"), "a,back: Canceled");
  equal(await play(timed, "cancel", "0 Canceled"), "a: Canceled");
  equal(await play(hedged, "0 Completed", "cancel", "1 Canceled", "2 Completed"), "a,b,back: Canceled");
  equal(await play(hedged, "cancel", "0 Completed", "1 Canceled", "2 Completed"), "a,b,back: Canceled");
});

test("a race stalls rather than drop one of two completed calls, and its remedy undoes the loser", async () => {
  const both = (ctx) => ctx.race([pay(ctx, "a"), pay(ctx, "b")]);
  await rejects(play(both, "0 Completed", "1 Completed"), /entries 1 and 2 of ctx.race have both completed/);
  const book = (key) => (ctx) =>
    ctx.saga(async (ctx) => {
      await pay(ctx, key);
      ctx.undoCall(add.of(`undo-${key}`), 1);
      ctx.throwIfCancelled();
      return key;
    });
  equal(await play((ctx) => ctx.race([book("a"), book("b")]), "0 Completed", "1 Completed", "2 Completed"), "a,b,undo-b: a");
});

test("a compensation cannot share its id with a call", async () => {
  const target = add.of("a").options({ id: "pay" });
  const after = (undo) => (ctx) => ctx.saga((ctx) => ctx.child(target, 1).then(() => ctx.undoCall(undo, -1)));
  const before = (ctx) => ctx.saga(async (ctx) => ctx.undoCall(target, -1) ?? ctx.child(target, 1));
  await rejects(play(after(target), "0 Completed"), /its own id/);
  await rejects(play(before), /its own id/);
  equal(await play(after(add.of("b").options({ id: "pay" })), "0 Completed"), "a: Completed");
});

test("the order of an argument's keys does not change a call", async () => {
  const caller = (value) => callerOf((ctx) => ctx.child(add.of("a"), value));
  const [one, equalOne, other] = [
    { a: 1n, b: [{ c: 2, d: 3 }] },
    { b: [{ d: 3, c: 2 }], a: 1n },
    { a: 1n, b: [{ c: 3, d: 2 }] },
  ];
  const runs = [new OneRun(), new OneRun(), new OneRun()];
  for (const [index, value] of [one, equalOne, other].entries()) await advance(runs[index], caller(value));
  const ids = runs.map((run) => callsOf(run)[0].workflowId);
  equal(ids[0], ids[1]);
  differs(ids[0], ids[2]);
  await advance(runs[0], caller(equalOne));
});

function granted(state) {
  const run = new OneRun([], "raftoral/object/Box/key/id", { workflowType: { name: "Box" }, input: pack("do") });
  run.add("workflowExecutionSignaled", { signalName: "raftoral/state", input: state });
  return run;
}

function boxOf(initial, body, hasSchema = false) {
  const strip = (value) => ({ value: Object.fromEntries(Object.keys(initial).map((key) => [key, value[key] ?? initial[key]])) });
  const app = new App("queue");
  app.object("Box", () => initial, { schema: hasSchema ? { "~standard": { validate: strip } } : undefined }).method("do", body);
  return app;
}

test("a running call stalls under code that lacks a field which is set", async () => {
  const buy = (spends) => async (ctx) => {
    if (spends) ctx.state.credit = ctx.state.credit ? 0 : 5;
    await ctx.receive("go");
  };
  for (const hasSchema of [false, true]) {
    const [older, newer] = [boxOf({ orders: 0 }, buy(false), hasSchema), boxOf({ orders: 0, credit: 0 }, buy(true), hasSchema)];
    for (const stored of [pack({ orders: 1, credit: 30 }), pack({ orders: 1 }), pack()]) {
      for (const past of [[newer], [older, older, newer]]) {
        const run = granted(stored);
        for (const app of past) await advance(run, app);
        run.signal("go");
        await rejects(advance(run, older), /value\.credit/);
        await advance(run, newer);
        equal(run.isClosed(), true);
      }
    }
  }
});

test("a running call continues under a schema that moves its field", async () => {
  const run = granted(pack({ cents: 100 }));
  const body = (ctx) => ctx.receive("go").then(() => ctx.state.total);
  await advance(run, boxOf({ cents: 0 }, body));
  const app = new App("queue");
  const validate = (old) => ({ value: { total: old.total ?? old.cents } });
  app.object("Box", () => ({ total: 0 }), { schema: { "~standard": { validate } } }).method("do", body);
  await advance(run, app);
  run.signal("go");
  await advance(run, app);
  equal(STRICT.unpack(run.all("workflowExecutionCompleted")[0].result), 100);
});

test("a stall at the beginning of a run is not taken for I/O", async () => {
  for (const [run, app, cause] of [
    [granted(pack({ cents: 1 })), boxOf({ balance: 0 }, async () => {}), /as after a rename/],
    [granted(pack()), boxOf({}, async (ctx) => ctx.continueAsNew()), /cannot continue as new/],
    [new OneRun(), callerOf(async (ctx) => ctx.step()), /a step needs a name/],
  ]) {
    await rejects(advance(run, app), cause);
    equal(run.runs.disturbances.has(run.execution.runId), false);
  }
});

test("reserved attributes are refused, except in a stored run those that release 0.5 has let a program set", async () => {
  const set = (name) =>
    advance(
      new OneRun(),
      callerOf(async (ctx) => ctx.setAttributes({ [name]: "x" })),
    );
  const later = async (name) => {
    const run = OneRun.stored([2]);
    run.signal("go");
    await advance(
      run,
      callerOf((ctx) => ctx.receive("go").then(() => ctx.setAttributes({ [name]: "x" }))),
    );
  };
  await rejects(later("RaftoralKey"), /reserved name/);
  await rejects(set("WorkflowId"), /reserved name/);
  await later("WorkflowId");
  await set("Customer");
});

async function served(t, app, options) {
  const environment = await serve(app, options);
  t.after(environment.close);
  return environment;
}

test("a key that is no integer is shown", async (t) => {
  const app = new App("keys");
  const fn = app.function("fn", async () => {}, { key: () => 1.5 });
  await served(t, app);
  await rejects(fn.start(), /the key of fn is 1\.5/);
});

test("a query of a paused run throws", async (t) => {
  const app = new App("queries");
  const fn = app.function("fn", async (ctx) => ctx.onQuery("owed", () => 500) ?? ctx.receive("end"));
  const { address } = await served(t, app);
  const run = await fn.start();
  equal(await run.query("owed"), 500);
  await promisify(execFile)("raftoral", ["workflow", "pause", run.id, "--address", address]);
  await rejects(run.query("owed"), { code: "FAILED_PRECONDITION", message: /is paused/ });
});

test("a call that has expired counts as ended for ctx.cancel", async (t) => {
  const app = new App("cancels");
  const fn = app.function("fn", (ctx, id) => ctx.cancel(id));
  await served(t, app);
  await (await fn.start("raftoral/object/Box/key/expired")).result();
  await rejects((await fn.start("nobody")).result(), { type: "NotDelivered" });
});

test("the logger gets the values that its arguments had at the call", async (t) => {
  class Price {
    #cents = 100;
    get cents() {
      return this.#cents;
    }
    halve() {
      this.#cents /= 2;
    }
    toJSON() {
      return this.#cents;
    }
  }
  class Invoice {
    items = ["x"];
  }
  const make = () => {
    const error = Object.assign(new Failed("declined", { cause: { code: 1 } }), { stack: "Failed: declined\n    at bank" });
    const rest = { seen: new Map([[1, new Set([2])]]), at: new Date(5), bytes: Buffer.of(1), url: new URL("http://a/") };
    const all = { invoice: new Invoice(), price: new Price(), error, ...rest };
    return Object.assign(all, { all });
  };
  const app = new App("logs");
  const fn = app.function("fn", async (ctx) => {
    const value = make();
    ctx.logger.info("before", value);
    value.invoice.items.pop();
    value.price.halve();
    value.error.cause.code++;
    value.seen.get(1).clear();
    value.at.setTime(6);
    value.bytes.fill(0);
    value.url.pathname = "later";
    await ctx.step("last", () => {});
  });
  const shown = (value) => [
    inspect(value),
    JSON.stringify({ ...value, all: 0 }),
    value.price.cents,
    value.error instanceof Failed,
  ];
  const lines = [];
  await served(t, app, { logger: { ...console, info: (message, value) => lines.push([message, shown(value)]) } });
  await (await fn.start()).result();
  equal(lines, [["before", shown(make())]]);
});
