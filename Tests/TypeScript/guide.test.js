// Checks the guide's TypeScript examples. test_guide.py runs this file with a test server; python_guide.py is its twin.

const { deepStrictEqual: equal, match, ok, rejects } = require("node:assert");
const { execFileSync } = require("node:child_process");
const { once } = require("node:events");
const { readFileSync } = require("node:fs");
const { test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { transpile } = require("/usr/share/nodejs/typescript");
const { App, Failed, IdInUse } = require("raftoral");
const { serve } = require("raftoral/testing");

// `make check` checks the types, which takes much longer than removing them.
require.extensions[".ts"] = (module, path) =>
  module._compile(transpile(readFileSync(path, "utf8"), { module: "commonjs", target: "es2022" }), path);
const example = (name) => require(`../../Examples/Functions/guide/${name}.ts`);
const { bank, journal, model, warehouse } = example("services");

const PATIENCE = 120_000;
const DONE = ["reserved pen", "reserved ink", "charged 900"];
const UNDONE = ["refunded 900", "released ink", "released pen"];
const command = (line, ...words) => String(execFileSync("raftoral", [...line.split(" "), ...words], { timeout: PATIENCE }));
const effects = () => journal.splice(0);
const result = async (fn, ...args) => (await fn.start(...args)).result();

async function until(condition) {
  for (const deadline = performance.now() + PATIENCE; !condition(); await sleep(20)) ok(performance.now() < deadline);
}

async function loseFirstResponse(attempt, next) {
  const response = await next();
  if (attempt.number === 1) throw new Error("lost");
  return response;
}

async function served(t, apps, options) {
  const environment = await serve(apps, options);
  t.after(environment.close);
  return environment;
}

example("purchase.test");

// It skips days, so it precedes the test that leaves a daily schedule without a worker, which would hold the clock.
test("accounts keep their balances", async (t) => {
  const { app, shop, accounts, deposit, reward, transfer, close } = example("objects");
  const environment = await served(t, [app, shop]);
  for (const id of ["pay-7", "pay-7"]) equal([...(await deposit(id))], [["ada", 500]]);
  equal(await result(reward, "ada"), 505);
  await rejects(result(transfer, "ada", "bob", -5), /bob is overdrawn/);
  await close.of("ada").call();
  equal(await result(transfer, "ada", "bob", 505), 505);
  await environment.skip("48h");
  equal((await accounts.keys().next()).value, "bob");
});

test("a charge whose response is lost acts once", async (t) => {
  const { app, payOnce, payInvoices } = example("steps");
  await served(t, app, { middleware: [loseFirstResponse] });
  await payOnce();
  await result(payInvoices, { a: 5, b: 5 });
  equal(effects(), ["charged 900", "charged 5", "charged 5"]);
});

test("a step waits as long as its service asks", async (t) => {
  const { app, convert } = example("steps");
  t.mock.method(bank, "exchangeRate", async () => ({ status: 429, retryAfterSeconds: 7200 }), { times: 1 });
  await served(t, app);
  const run = await convert.start(450, "NOK");
  equal(await run.result(), 900);
  const { started, ended } = await run.describe();
  ok(ended - started >= 7_200_000);
});

test("steps fall back, fail and repeat their values", async (t) => {
  const { app, deliveryTime, takeStock, followUp } = example("steps");
  await served(t, app);
  equal(await result(deliveryTime, "NO"), "2 days");
  const broken = t.mock.method(warehouse, "deliveryDays", () => Promise.reject(new Error("down")));
  equal([await result(deliveryTime, "NO"), broken.mock.callCount()], ["about a week", 3]);
  await rejects(result(deliveryTime, "AQ"), /do not deliver/);
  equal(await result(takeStock, ["a", "b"]), 20);
  const surveyId = await result(followUp);
  ok(effects()[0].startsWith(`mailed survey ${surveyId} about your order of 2`));
});

test("a cancellation aborts a step", async (t) => {
  const { app, takeStock } = example("steps");
  const count = t.mock.method(warehouse, "count", (_, { signal }) => once(signal, "abort").then(() => signal.throwIfAborted()));
  await served(t, app);
  const run = await takeStock.start(["a"]);
  await until(() => count.mock.callCount());
  await run.cancel();
  await rejects(run.result(), { type: "Cancelled" });
});

test("messages reach their workflows", async (t) => {
  const { app, purchase, approve, review, withdraw, raiseFunds, fundraiser } = example("messages");
  await served(t, app);
  const approved = await purchase.start(900);
  await approve(approved.id);
  equal(await approved.result(), "receipt for 900");
  await approve(approved.id);
  await rejects(approved.signal("approval", false, { id: "approval" }), IdInUse);
  const withdrawn = await purchase.start(1);
  await withdraw.start(withdrawn.id);
  await rejects(withdrawn.result(), { type: "Cancelled" });
  const reviewed = await purchase.start(800);
  await review.start(reviewed.id, 800);
  equal(await reviewed.result(), "receipt for 800");
  await raiseFunds();
  await rejects((await fundraiser.start(1)).update("donate", [-1]), /validator/);
  equal(effects(), ["charged 900", "charged 800", "charged 400", "charged 700"]);
});

test("a card keeps its points when it continues as new", async (t) => {
  const { app, loyaltyCard, earn } = example("messages");
  command("namespace create short");
  command("namespace update short --max-history-events 100");
  await served(t, app, { namespace: "short" });
  const card = loyaltyCard.handle("card-ada");
  for (let total = 1; total <= 20; total++) {
    await earn("ada", `order-${total}`, 1);
    await earn("ada", "order-1", 1);
    equal(await card.query("points"), total);
  }
  await card.terminate();
  match(command("workflow list -n short --query", "ExecutionStatus = 'ContinuedAsNew'"), /card-ada/);
});

test("parallel work and children complete", async (t) => {
  const { app, reserveAll, fulfill, askForReview, track, reserveInTime, dispatch, restock } = example("parallel");
  await served(t, app, { namespace: "default" });
  equal(await result(fulfill.options({ id: "f" }), ["pen", "ink"]), ["reservation of pen", "reservation of ink"]);
  await askForReview.handle("review-f").result();
  const { started, ended } = await askForReview.handle("review-f").describe();
  ok(ended - started >= 14 * 86_400_000);
  equal(effects().sort(), ["mailed please review f", "reserved ink", "reserved pen"]);
  const run = await track.options({ signal: ["collected", null] }).start();
  await run.signal("delivered");
  equal([await run.result(), await result(track)], ["on time", "late"]);
  await result(reserveAll, ["tea", "tea"]);
  equal(effects(), ["reserved tea", "reserved tea"]);
  equal(await result(dispatch, "pen"), "shipped with the label of pen");
  equal(await result(restock, ["pen", "ink"]), ["reservation of pen", "reservation of ink"]);
  equal(await result(reserveInTime, ["cap"]), "tried all");
  equal(effects().slice(-2), ["reserved cap", "mailed the reservations have ended"]);
});

test("a saga compensates unless it succeeds or is terminated", async (t) => {
  const { app, checkout, hold, orderWithinADay, cancelOrder, abandonOrder } = example("sagas");
  const environment = await served(t, app);
  const waiting = async () => {
    const run = await checkout.start(["pen", "ink"], 900);
    await environment.skip("10m");
    equal(effects(), DONE);
    return run;
  };
  const approved = await waiting();
  await approved.signal("approval", true);
  equal([await approved.result(), effects()], ["receipt for 900", []]);
  const refused = await waiting();
  await refused.signal("approval", false);
  await rejects(refused.result(), /not approved/);
  equal(effects(), UNDONE);
  equal([await cancelOrder((await waiting()).id), effects()], ["Cancelled", UNDONE]);
  await rejects(orderWithinADay(["pen", "ink"], 900), { type: "TimedOut" });
  equal(effects(), [...DONE, ...UNDONE]);
  await abandonOrder((await waiting()).id);
  await rejects(result(hold, "pen"), { type: "TimedOut" });
  equal(effects(), ["reserved pen", "released pen"]);
});

// The cart has tea twice, and its last item is sold out. The first response of each step and compensation is lost.
test("a saga releases exactly what it has reserved", async (t) => {
  const { app, checkout, hold } = example("sagas");
  const { reserve } = warehouse;
  t.mock.method(warehouse, "reserve", (item, key) =>
    item === "tea" ? reserve(item, key) : Promise.reject(new Failed("sold out")),
  );
  await served(t, app, { middleware: [loseFirstResponse] });
  await rejects(result(checkout, ["tea", "tea", "cup"], 900), /sold out/);
  await rejects(result(hold, "cup"), /sold out/);
  equal(effects(), ["reserved tea", "reserved tea", "released tea", "released tea"]);
});

test("a reader drops a failed attempt, and resumes", async (t) => {
  const { app, reply, show } = example("streams");
  const screen = { text: "" };
  async function* broken() {
    yield "Maybe ";
    await until(() => screen.text);
    throw new Error("down");
  }
  t.mock.method(model, "generate", broken, { times: 1 });
  await served(t, app);
  const run = await reply.start("When?");
  const [text] = await Promise.all([run.result(), show(run.id, screen)]);
  const resumed = { text: "", cursor: screen.cursor };
  await show(run.id, resumed);
  equal([text, screen.text, resumed.text], ["It ships today.", text, ""]);
});

test("only new orders take the patch of a new build", async (t) => {
  const { app, order, checkDeploy, checkReplay } = example("changes");
  const former = new App("orders");
  const formerOrder = former.function("order", async (ctx, cents) => {
    await ctx.step("charge", ({ key }) => bank.charge(cents, { idempotencyKey: key }));
    await ctx.receive("packed", { timeout: "1h" });
  });
  const environment = await served(t, former, { namespace: "default" });
  await formerOrder.options({ id: "old" }).start(1);
  await environment.skip("10m");
  await environment.close();
  t.after((await app.serve()).close);
  await until(() => command("deployment list").includes("orders"));
  command("deployment set-current orders --build 1.1");
  for (const [id, cents] of Object.entries({ old: 1, new: 2 })) {
    equal(await result(order.options({ id, signal: ["packed", null] }), cents), `receipt for ${cents}`);
  }
  equal(effects(), ["charged 1", "charged 2", "mailed receipt for 2"]);
  command("export --out runs.jsonl --query", "TaskQueue = 'orders'");
  const log = t.mock.method(console, "log", () => {});
  await checkReplay();
  equal(log.mock.calls[0].arguments, ["2 runs replay"]);
  await checkDeploy();
  equal(process.exitCode, 0);
});

test("a new order takes the patch of the fix for a bad deploy", async (t) => {
  const app = new App("fixed");
  const order = app.function("order", example("changes").fixedOrder);
  await served(t, app);
  await result(order, 3);
  equal(effects().slice(-2), ["charged 3", "mailed receipt for 3"]);
});

async function checkLimit(t, placeOrder) {
  let isOpen = false;
  t.mock.method(bank, "charge", async (cents) => {
    journal.push(`began ${cents}`);
    await until(() => cents !== 1 || isOpen);
    return "receipt";
  });
  command("limit set 1 --task-queue bank --per-key");
  await placeOrder("first", "ada", 1);
  await until(() => journal.includes("began 1"));
  const second = await placeOrder("second", "ada", 2);
  await (await placeOrder("other", "grace", 3)).result();
  isOpen = true;
  ok(!journal.includes("began 2"));
  equal(await second.result(), "receipt");
}

// Comes last, because a schedule without a worker would keep the server from skipping time.
test("a worker serves clients until SIGTERM", async (t) => {
  const { workerMain, clientMain, placeOrder } = example("production");
  const lines = [];
  t.mock.method(console, "info", (line) => lines.push(line));
  const worker = workerMain();
  t.after(() => process.emit("SIGTERM") && worker);
  await clientMain();
  await checkLimit(t, placeOrder);
  command("schedule backfill shop/bill --from 2024-02-28T00:00:00Z --to 2024-03-01T00:00:00Z");
  await until(() => [28, 29].every((day) => journal.includes(`mailed the invoice for 2024-02-${day}`)));
  ok(lines.includes("charging ada") && lines.includes("order-7: charge, attempt 1"));
  match(command("workflow list --query", "Customer = 'ada'"), /order-7/);
  match(command("workflow history order-7 --events"), /binary\/deflated/);
});

test("runs are listed, answered and scheduled", { timeout: PATIENCE }, async (t) => {
  const runs = example("runs");
  effects();
  await served(t, runs.app, { allowPauses: true });
  async function paused() {
    const broken = t.mock.method(example("services"), "sendMail", () => Promise.reject(new Error("down")));
    const run = await runs.request("ada", ["eve"]);
    let pause;
    for (; !pause; await sleep(50)) pause = (await run.describe()).steps[0]?.pause;
    broken.mock.restore();
    return [run, pause];
  }
  for (const choice of ["try again", "sent by hand", "give up"]) {
    const [run, pause] = await paused();
    const [status, count] = choice === "give up" ? ["failed", 0] : ["completed", 1];
    await runs.answer(run.id, pause, choice);
    await run.result().catch(() => {});
    equal([await runs.explain(run.id), await runs.sentCount(run.id)], [[status, `mail: ${status}`], count]);
  }
  const [run] = await paused();
  await runs.cancelAll("ada");
  await rejects(run.result(), { type: "Cancelled" });
  equal([(await runs.overview("ada")).total, effects()], [4, ["mailed a report for eve"]]);
  await runs.subscribe("ada", ["bob"]);
  await until(() => journal.length);
  for (const isAway of [true, false]) await runs.setVacation("ada", isAway);
  await runs.unsubscribe("ada");
  equal(effects()[0], "mailed a report for bob");
});

test("values", async (t) => {
  const { app, Money, quote } = example("values");
  await served(t, app);
  const { total, at } = await result(quote, 2);
  equal([total, at instanceof Date], [new Money(900), true]);
});
