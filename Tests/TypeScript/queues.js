// Serves the functions of python_queues.py, with the options in its argument.

const { appendFileSync, existsSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { App } = require("raftoral");

const OPTIONS = JSON.parse(process.argv[2]);
const app = new App(OPTIONS.queue, { lease: 1000 * OPTIONS.lease, build: OPTIONS.build, strict: OPTIONS.strict });
app.stepQueue("model", { limit: 3, limitPerKey: 2 });
app.stepQueue("mail", { rate: OPTIONS.rate ?? 100.1, ratePerKey: 0.0001 });
const key = (tenant) => tenant;

/** It ends once the file `go` exists. */
const work = (what) => async (attempt) => {
  appendFileSync("ledger", `${JSON.stringify({ id: attempt.workflowId, what, pid: process.pid })}\n`);
  while (!existsSync("go")) await sleep(50);
};

const convert = app.function(
  "convert",
  async (ctx, tenant, later) => (later ? ctx.continueAsNew(later) : ctx.step("work", work(tenant))),
  { key, limit: OPTIONS.limit ?? 3, limitPerKey: 2, overlap: "wait" },
);

app.function("fan_out", async (ctx, tenants, isMap) => {
  await (isMap ? ctx.map(convert, tenants, { limit: 10 }) : Promise.all(tenants.map((one) => ctx.child(convert, one))));
});

const helper = app.function("helper", async (ctx, tenant, queue, isFirst) =>
  isFirst ? ctx.continueAsNew(tenant, queue, false) : ctx.step("work", work(tenant), { queue }),
);

const ask = app.function(
  "ask",
  async (ctx, tenant, queue, delegates) =>
    delegates ? ctx.child(helper, tenant, queue, true) : ctx.step("work", work(tenant), { queue }),
  { key },
);

app.function("sweep", async (ctx) => ctx.step("work", work(ctx.id)), {
  key: () => "house",
  limitPerKey: 1,
  schedule: OPTIONS.schedule ? "1s" : undefined,
  overlap: "wait",
});

async function main() {
  const names = ["namespace", "only", "token", "lazy", "cache"].filter((name) => name in OPTIONS);
  await app[OPTIONS.connects ? "connect" : "serve"](OPTIONS.address, Object.fromEntries(names.map((one) => [one, OPTIONS[one]])));
  if (OPTIONS.applies) await app.applyLimits();
  if (OPTIONS.scheduled) await (await convert.schedule("yearly", "0 0 1 1 *", OPTIONS.scheduled)).trigger();
  for (let count = OPTIONS.failures; count > 0; count--) console.log(await convert.start("lost").catch(String));
  await Promise.all((OPTIONS.starts ?? []).map(([name, ...args]) => ({ convert, ask })[name].start(...args)));
  console.log("serving");
}

main();
