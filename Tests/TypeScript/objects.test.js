// What only TypeScript's objects have: states with and without schemas, and cancellations among promises.

const { deepStrictEqual: equal, match, rejects, throws } = require("node:assert");
const { test } = require("node:test");
const { App, Failed } = require("raftoral");
const { serve } = require("raftoral/testing");
const { FORMAT_1, STRICT } = require("./rules");
const { OneRun } = require("./one_run");

const pack = (...values) => STRICT.pack(values, "a value");
const schemaOf = (convert) => ({ "~standard": { validate: (value) => ({ value: convert(value) }) } });

function appOf(initial, body, convert) {
  const app = new App("queue");
  app.object("Box", () => initial, { schema: convert && schemaOf(convert) }).method("do", async (ctx) => body(ctx));
  return app;
}

function granted(...states) {
  const run = new OneRun([], "raftoral/object/Box/key/id", { workflowType: { name: "Box" }, input: pack("do") });
  for (const input of states) run.add("workflowExecutionSignaled", { signalName: "raftoral/state", input });
  return run;
}

/** One workflow task on a new worker. */
async function advance(run, app) {
  run.deploy(app);
  const { stall } = await run.task();
  if (stall) throw stall;
  const written = run.all("markerRecorded").find((one) => one.markerName === "raftoral/state")?.details.state;
  const [end] = run.all("workflowExecutionCompleted");
  return { written, state: written && STRICT.unpack(written), result: end && STRICT.unpack(end.result) };
}

const call = (stored, ...code) => advance(granted(stored), appOf(...code));
const look = (ctx) => ctx.state;
const lookLater = (ctx) => ctx.receive("go").then(() => ctx.state);

test("a long number that release 0.7 has stored in a state stays a number", async () => {
  equal((await call(FORMAT_1.pack([{ count: 2 ** 60 }], "a state"), { count: 0 }, look)).result, { count: 2 ** 60 });
});

test("a call reads the last state that has come with its key, and never runs without one", async () => {
  equal((await advance(granted(pack(1), pack(2)), appOf(0, look))).result, 2);
  await rejects(advance(granted(), appOf(0, look)), /has not got its key/);
});

test("nested fields get defaults, but a removed one stays absent, also through a rollback", async () => {
  const initial = { count: 0, stock: { apples: 1, pears: 2n } };
  const first = await call(pack({ stock: { apples: 7 } }), initial, (ctx) => delete ctx.state.stock.apples);
  const second = await call(first.written, { count: 0 }, (ctx) => ctx.state.count++);
  const third = await call(second.written, initial, look);
  equal(third.result, { count: 1, stock: { pears: 2n } });
  equal((await call(third.written, initial, look)).written, undefined);
});

test("an unchanged new state is stored only if it is drawn", async () => {
  equal((await call(pack(), { token: 0 }, look)).written, undefined);
  const { state, result } = await call(pack(), {}, look, ({ token = Math.random() }) => ({ token }));
  equal(state, result);
});

test("keys do not share the object that initial returns", async () => {
  const app = appOf({ items: [] }, (ctx) => ctx.state.items.push(1));
  for (const _ of [1, 2]) equal((await advance(granted(pack()), app)).state, { items: [1] });
});

test("unknown fields follow their items, and a replacement without them stalls", async () => {
  const stored = pack({
    tier: "gold",
    items: [
      { id: 1, size: "S" },
      { id: 2, size: "L" },
    ],
  });
  const strip = ({ items }) => ({ items: items.map(({ id }) => Object.freeze({ id })) });
  const { state } = await call(
    stored,
    { items: [] },
    (ctx) => (ctx.state = { ...ctx.state, items: ctx.state.items.slice(1) }),
    strip,
  );
  equal(state, { tier: "gold", items: [{ id: 2, size: "L" }] });
  const replace = (change) => call(stored, { items: [] }, (ctx) => (ctx.state = change(ctx.state)), strip);
  equal((await replace(structuredClone)).result, STRICT.unpack(stored));
  await rejects(
    replace(({ items }) => ({ items })),
    /would lose the unknown field value.tier/,
  );
  await rejects(
    replace((old) => ({ ...old, items: [{ id: 9 }] })),
    /would lose the unknown field value.items.0..size/,
  );
});

test("without a schema, a replacement may drop entries, but no field of a newer initial state", async () => {
  const older = { count: 0, owner: { name: "" }, stock: { apples: 0 }, tags: {} };
  const newer = { ...older, tier: "gold", owner: { name: "", city: "Rome" } };
  const fill = (ctx) => Object.assign(ctx.state, { ...newer, stock: { apples: 1, pears: 2 }, tags: { red: 1 } });
  const first = await call(pack(), { ...older, tier: "", owner: { name: "", city: "" } }, fill);
  const second = await call(first.written, older, (ctx) => ctx.state.count++);
  for (const { written } of [first, second]) {
    const replace = (fields) => call(written, older, (ctx) => (ctx.state = { ...older, ...fields }));
    await rejects(replace({ owner: newer.owner }), /would lose the unknown field value.tier/);
    await rejects(replace({ tier: "gold" }), /would lose the unknown field value.owner.city/);
    equal((await replace(newer)).state, newer);
    equal((await call(written, older, (ctx) => delete ctx.state.tier)).state.tier, undefined);
  }
});

test("after a rollback, any write may drop a field that holds its default, but none that was set", async () => {
  const [plain, initial] = [({ text }) => ({ text }), { items: [], byId: {}, last: null }];
  const spoken = ({ text, language = "en" }) => ({ text, language });
  const chatOf = (item) => (chat) => ({
    items: chat.items.map(item),
    byId: Object.fromEntries(Object.entries(chat.byId).map(([id, one]) => [id, item(one)])),
    last: chat.last && item(chat.last),
  });
  for (const write of [
    ({ state }) => state.items.splice(0, 1, { text: "b" }),
    ({ state }) => Object.assign(state.byId, { b: { text: "b" } }),
    ({ state }) => Object.assign(state, { last: { text: "b" } }),
    (ctx) => (ctx.state = { ...initial, items: [{ text: "b" }] }),
  ]) {
    for (const language of ["en", "de"]) {
      const item = () => ({ text: "a", language });
      const fill = (ctx) => (ctx.state = { items: [item()], byId: { a: item(), b: item() }, last: item() });
      const first = await call(pack(), initial, fill, chatOf(spoken));
      const second = await call(first.written, initial, (ctx) => ctx.state.items.push({ text: "c" }), chatOf(plain));
      for (const { written } of [first, second]) {
        const rolledBack = call(written, initial, write, chatOf(plain));
        if (language === "en") match(JSON.stringify((await rolledBack).state), /"text":"b"/);
        else await rejects(rolledBack, /would lose the unknown field value.*language/);
      }
    }
  }
  const { written } = await call(pack(), { count: 0, tier: "none" }, (ctx) => ctx.state.count++);
  equal((await call(written, { count: 0, fee: 1 }, (ctx) => (ctx.state = { count: 5, fee: 1 }))).state, { count: 5, fee: 1 });
});

test("the defaults that a waiting call has seen stay unset if older code ends it", async () => {
  const [initial, older] = [{ item: { text: "a" } }, ({ item: { text } }) => ({ item: { text } })];
  const newer = ({ item: { text, language = "en" } }) => ({ item: { text, language } });
  const editLater = (ctx) => ctx.receive("go").then(() => Object.assign(ctx.state.item, { text: "b" }));
  for (const stored of [pack(), pack(initial)]) {
    const run = granted(stored);
    await advance(run, appOf(initial, editLater, newer));
    run.signal("go");
    const { written } = await advance(run, appOf(initial, editLater, older));
    const { state } = await call(written, initial, (ctx) => (ctx.state.item = { text: "c" }), older);
    equal(state, { item: { text: "c" } });
  }
});

test("a waiting call survives a rollback unless it has set the new field", async () => {
  for (const stored of [pack(), pack({ count: 1 })]) {
    for (const tier of ["none", "gold"]) {
      const run = granted(stored);
      await advance(
        run,
        appOf({ count: 0, tier: "none" }, (ctx) => Object.assign(ctx.state, { count: 2, tier }) && lookLater(ctx)),
      );
      run.signal("go");
      const rolledBack = advance(run, appOf({ count: 0 }, lookLater));
      if (tier === "none") equal((await rolledBack).result.tier, "none");
      else await rejects(rolledBack, /has set the field value.tier/);
    }
  }
});

test("a state from before clear can be read, but not changed", async () => {
  equal((await call(pack({ n: 1 }), { n: 0 }, ({ state, clear }) => clear() ?? state.n)).result, 1);
  await rejects(
    call(pack({ n: 1 }), { n: 0 }, ({ state, clear }) => clear() ?? state.n++),
    /from before ctx.clear/,
  );
});

test("the call that would store an unfit state stalls, and not the next", async () => {
  const app = new App("queue");
  const schema = { "~standard": { validate: (value) => (value < 0 ? { issues: [{ message: "negative" }] } : { value }) } };
  app.object("Box", () => 0, { schema }).method("do", async (ctx) => ctx.state--);
  await rejects(advance(granted(pack()), app), /does not fit its schema: negative/);
});

test("a schema can rename a field, whichever name it prefers", async () => {
  for (const rename of [(old) => ({ total: old.cents ?? old.total }), (old) => ({ total: old.total ?? old.cents })]) {
    const code = [{ total: 0 }, (ctx) => ++ctx.state.total, rename];
    const { written } = await call(pack({ cents: 100, tier: "gold" }), ...code);
    const { state } = await call(written, ...code);
    equal([state.total, state.tier], [102, "gold"]);
  }
});

test("without a schema, a renamed field stalls its call, and an optional one does not", async () => {
  const { written } = await call(pack(), { cents: 0 }, (ctx) => Object.assign(ctx.state, { cents: 100, coupon: "A" }));
  equal((await call(written, { cents: 0, fee: 1 }, look)).result, { cents: 100, coupon: "A", fee: 1 });
  for (const stored of [written, pack({ cents: 100 })]) await rejects(call(stored, { total: 0 }, look), /as after a rename/);
});

test("a state that would come back changed is refused with its path", async () => {
  const stamp = (ctx) => (ctx.state.at = new Date(5));
  const dated = ({ at }) => ({ at: at && new Date(at) });
  const { written } = await call(pack(), {}, stamp, dated);
  equal((await call(written, {}, (ctx) => ctx.state.at.getTime(), dated)).result, 5);
  await rejects(
    call(pack(), {}, stamp, ({ at }) => ({ at: at && String(at) })),
    /value\.at would come back changed/,
  );
  await rejects(
    call(pack(), {}, (ctx) => void Object.assign(ctx.state, { at: new (class Day {})() })),
    /value\.at is of the class Day/,
  );
});

test("a running call keeps the defaults that it has seen", async () => {
  for (const stored of [pack(), pack({})]) {
    const run = granted(stored);
    await advance(run, appOf({ bonus: 1 }, lookLater));
    await advance(run, appOf({ bonus: 2, fee: 2 }, lookLater));
    run.signal("go");
    equal((await advance(run, appOf({ bonus: 3, fee: 3 }, lookLater))).result, { bonus: 1, fee: 2 });
  }
});

test("a running call stalls if its state or its method is no longer the same", async () => {
  const run = granted(pack({ cents: 100 }));
  await advance(
    run,
    appOf({}, lookLater, ({ cents }) => ({ cents })),
  );
  run.signal("go");
  await rejects(
    advance(
      run,
      appOf({}, lookLater, ({ total = 0 }) => ({ total })),
    ),
    /unknown field value\.cents/,
  );
  await rejects(
    advance(
      run,
      appOf({}, lookLater, ({ cents }) => ({ cents: cents / 100 })),
    ),
    /changes value\.cents/,
  );
  const bare = new App("queue");
  bare.object("Box", () => ({}));
  await rejects(advance(run, bare), /has begun with other code/);
  const { state } = await advance(
    run,
    appOf({}, lookLater, ({ cents, fee = 1 }) => ({ cents, fee })),
  );
  equal(state, { cents: 100, fee: 1 });
});

test("the change of a query is not stored", async () => {
  const app = appOf({}, (ctx) => ctx.onQuery("seen", () => ctx.state.items.pop()) ?? lookLater(ctx));
  const run = granted(pack({ items: [1] }));
  await advance(run, app);
  run.signal("go");
  match((await run.task()).stall.message, /a step or a query has changed the state of Box/);
  equal((await advance(run, app)).result, { items: [1] });
});

const add = new App("other").remoteObject("Account", { queue: "bank" }).remoteMethod("add");
const callsOf = (run) => run.all("startChildWorkflowExecutionInitiated");

function callerOf(body) {
  const app = new App("queue");
  app.function("main", body);
  return app;
}

/** Each event is "cancel", "go", or a call's index and end. Returns the keys of all calls, and how the run has ended. */
const play = (body, ...events) => playIn(body, events);
/** The same with the rules of release 0.7. */
const playStored = (body, ...events) => playIn(body, events, [3, 1000]);

async function playIn(body, events, flags) {
  const [run, app] = [new OneRun(), callerOf(body)];
  await advance(run, app);
  if (flags) run.setFlags(flags);
  for (const event of events) {
    if (event === "cancel") run.add("workflowExecutionCancelRequested");
    else if (event === "go") run.signal("go");
    else run.add(`childWorkflowExecution${event.slice(2)}`, { initiatedEventId: callsOf(run)[event[0]].id });
    await advance(run, app);
  }
  const end = ["Completed", "Canceled", "Failed"].find((kind) => run.all(`workflowExecution${kind}`).length);
  return `${callsOf(run).map((one) => one.workflowId.split("/")[3])} ${end}`;
}

const pay = (ctx, key) => ctx.child(add.of(key), 1);

async function move(ctx) {
  await pay(ctx, "from");
  ctx.undoCall(add.of("back"), 1);
  await pay(ctx, "to");
}

test("a saga undoes exactly the calls that have completed, whatever has cancelled it", async () => {
  const decline = (ctx) => ctx.receive("go").then(() => Promise.reject(new Failed()));
  for (const [body, cause, end] of [
    [(ctx) => ctx.saga(move), "cancel", "Canceled"],
    [(ctx) => ctx.race([(ctx) => ctx.saga(move), ctx.receive("go")]), "go", "Completed"],
    [(ctx) => ctx.saga((ctx) => Promise.all([move(ctx), decline(ctx)])), "go", "Failed"],
    [(ctx) => Promise.all([ctx.saga(move), ctx.sleep("1h")]), "cancel", "Canceled"],
  ]) {
    equal(await play(body, cause, "0 Completed", "1 Completed"), `from,back ${end}`);
    equal(await play(body, cause, "0 Canceled"), `from ${end}`);
  }
  equal(await play((ctx) => ctx.saga(move), "0 Completed", "1 Failed", "cancel", "2 Completed"), "from,to,back Canceled");
});

test("a saga whose last call completes despite a cancellation is not undone", async () => {
  for (const [body, cause, end] of [
    [(ctx) => ctx.saga(move), "cancel", "Completed"],
    [(ctx) => ctx.race([(ctx) => ctx.saga(move), ctx.receive("go")]), "go", "Completed"],
    [(ctx) => Promise.all([ctx.saga(move), ctx.sleep("1h")]), "cancel", "Canceled"],
  ]) {
    equal(await play(body, "0 Completed", cause, "1 Completed"), `from,to ${end}`);
  }
});

test("an owed cancellation passes a clean-up, and in a stored run it arrives once", async () => {
  const body = async (ctx) => {
    await pay(ctx, "a");
    await ctx.cleanUp((ctx) => pay(ctx, "clean"));
    await pay(ctx, "never").finally(() => pay(ctx, "last"));
  };
  equal(await playStored(body, "cancel", "0 Completed", "1 Completed", "2 Completed"), "a,clean,last Canceled");
  equal(await play(body, "cancel", "0 Completed", "1 Completed"), "a,clean Canceled");
});

test("in a stored run, code that has got the cancellation from one call can undo another", async () => {
  const body = (ctx) => Promise.allSettled([pay(ctx, "a"), pay(ctx, "b")]).then(() => pay(ctx, "back"));
  equal(await playStored(body, "cancel", "0 Canceled", "1 Completed", "2 Completed"), "a,b,back Completed");
  equal(await playStored(body, "cancel", "0 Completed", "1 Canceled", "2 Completed"), "a,b,back Completed");
  equal(await playStored(body, "cancel", "0 Completed", "1 Completed"), "a,b Canceled");
  const inSaga = (ctx) =>
    Promise.allSettled([pay(ctx, "a"), ctx.saga((ctx) => pay(ctx, "b"))]).then(() => ctx.saga((ctx) => pay(ctx, "back")));
  equal(await playStored(inSaga, "cancel", "0 Canceled", "1 Completed", "2 Completed"), "a,b,back Completed");
});

test("a recorded call stalls in any app if it gets other arguments or another id", async () => {
  for (const strict of [true, false]) {
    for (const target of [add.of("a"), add.of("a").options({ id: "pay" })]) {
      const run = new OneRun();
      const deploy = (fn, ...amounts) => {
        const app = new App("queue", { strict });
        app.function("main", async (ctx) => {
          for (const cents of amounts) await ctx.child(fn, cents);
        });
        return advance(run, app);
      };
      await deploy(target, 1, 2);
      run.add("childWorkflowExecutionCompleted", { initiatedEventId: callsOf(run)[0].id });
      await rejects(deploy(target, 2), /other arguments/);
      await rejects(deploy(target, 2, 1), /other arguments/);
      await rejects(deploy(target.options({ id: "fee" }), 1), /another id/);
      await deploy(target, 1, 2);
      equal(callsOf(run).length, target.chosen.id ? 1 : 2);
    }
  }
});

/** A release whose schema gives each line of the input these defaults, and drops other fields. */
function withDefaults(run, defaults, body) {
  const app = new App("queue");
  const schema = schemaOf((lines) => lines.map((line) => ({ text: line.text, ...defaults, ...(defaults.note && line) })));
  app.function("main", body, { schema });
  return advance(run, app);
}

test("a call keeps its id if its arguments gain or lose a default, and no later call takes that id", async () => {
  for (const [first, second] of [
    [{}, { note: "none" }],
    [{ note: "none" }, {}],
  ]) {
    const run = new OneRun([], "run", { input: pack([{ text: "a" }]) });
    const body = (changes) => async (ctx, lines) => {
      const id = await ctx.startChild(add.of("a"), { lines: [{ ...lines[0], ...changes }] });
      await ctx.startChild(add.of("a"), { lines: [{ text: "a", ...first }] });
      return id;
    };
    const start = ({ id }) => run.add("childWorkflowExecutionStarted", { initiatedEventId: id });
    await withDefaults(run, first, body());
    start(callsOf(run)[0]);
    await rejects(withDefaults(run, second, body({ note: "urgent" })), /other arguments/);
    await withDefaults(run, second, body());
    start(callsOf(run)[1]);
    const ids = callsOf(run).map((one) => one.workflowId);
    equal(new Set(ids).size, 2);
    for (const last of [first, second]) equal((await withDefaults(new OneRun(run.events), last, body())).result, ids[0]);
  }
});

test("a waiting method's call may gain a default of its state", async () => {
  const run = granted(pack({ count: 1 }));
  const deploy = (initial) =>
    advance(
      run,
      appOf(initial, (ctx) => ctx.child(add.of("a"), ctx.state)),
    );
  for (const initial of [{ count: 0 }, { count: 0, note: "none" }]) await deploy(initial);
  equal(callsOf(run).length, 1);
});

test("a map keeps its batches if its items gain or lose a default", async () => {
  const item = new App("other").remote("item", { queue: "other" });
  const releases = [{}, { note: "n".repeat(200) }];
  for (const [first, second] of [releases, [...releases].reverse()]) {
    const run = new OneRun([], "run", { input: pack(Array.from({ length: 400 }, (_, at) => ({ text: `${at}`.padEnd(1_200) }))) });
    const deploy = (defaults, changes) =>
      withDefaults(run, defaults, (ctx, lines) => ctx.map(item, [{ ...lines[0], ...changes }, ...lines.slice(1)], { limit: 1 }));
    await deploy(first);
    await rejects(deploy(second, { note: "urgent" }), /differ in a value/);
    await deploy(second);
    equal(callsOf(run).length, 1);
  }
});

test("a second call with one id must have the same method and input, and each call names its method", async () => {
  const take = new App("other").remoteObject("Account", { queue: "bank" }).remoteMethod("take");
  const call = (ctx, method, value) => ctx.child(method.of("a").options({ id: "pay" }), value);
  for (const [method, value, isRefused] of [
    [add, { cents: 1, fee: 2 }, false],
    [add, { cents: 2, fee: 2 }, true],
    [take, { cents: 1, fee: 2 }, true],
  ]) {
    const [run, errors] = [new OneRun(), []];
    const second = (ctx) => call(ctx, method, value).catch((error) => errors.push(`${error.name} ${error.type}`));
    await advance(
      run,
      callerOf((ctx) => Promise.all([call(ctx, add, { fee: 2, cents: 1 }), second(ctx)])),
    );
    equal([callsOf(run).length, errors], isRefused ? [1, ["RunFailed NotStarted"]] : [2, []]);
    equal(String(callsOf(run)[0].header.fields["raftoral-method"].data), '"add"');
  }
});

test("keys and ids that would not stay distinct are refused", () => {
  for (const key of ["", 7, "a\0", "\ud800", "ü".repeat(129)]) throws(() => add.of(key), /the key of Account/);
  for (const id of ["", null, "\ud800"]) throws(() => add.of("ü".repeat(128)).options({ id }), /the id of a call/);
});

test("the test server skips a delay, and finds a step that changes the state", async (t) => {
  const app = new App("boxes");
  const boxes = app.object("Box", () => ({ count: 0 }));
  const raise = boxes.method("raise", async (ctx) => (ctx.state.count += await ctx.step("amount", () => 0)));
  const spoil = boxes.method("spoil", ({ step, state }) => step("spoil", () => state.count++));
  t.after((await serve(app, { steps: { amount: () => 5 } })).close);
  equal(await raise.of("a").options({ delay: "3d" }).call(), 5);
  equal(await boxes.read("a"), { count: 5 });
  throws(() => boxes.method("late", look), /import its module before serving/);
  await rejects(spoil.of("a").call(), /a step or a query has changed the state of Box/);
});
