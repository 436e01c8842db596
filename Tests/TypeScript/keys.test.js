// Which repeated steps have a key, in every order in which their results can arrive.

const { deepStrictEqual: equal, ok } = require("node:assert");
const { test } = require("node:test");
const { App } = require("raftoral");
const { OneRun } = require("./one_run");

const nested = async (promise, depth) => await (depth ? nested(promise, depth - 1) : promise);

/** For each order, the steps named "mail". A new worker replays the history for each workflow task. */
async function* orders(program, run = new OneRun(), mails = {}) {
  const app = new App("queue", { strict: true });
  app.function("main", async (ctx) => {
    ctx.onQuery("seen", () => null);
    const step = (name, label, own = ctx) => own.step(name, () => label);
    await program(step, (label, own) => () => step("mail", label, own), ctx);
  });
  run.deploy(app);
  equal((await run.task()).stall, undefined);
  if (run.isClosed()) return yield Object.values(mails);
  const { entries } = run.runs.cache;
  for (const { id, name, hasKey, body } of entries.get(entries.keys().next().value).run.open.values()) {
    if (name === "mail") mails[id] = { id, hasKey, label: body() };
  }
  for (const step of run.openSteps()) {
    const next = new OneRun(run.events);
    next.complete(step, null);
    yield* orders(program, next, { ...mails });
  }
}

const polls = (kind) => async (step, mail) => {
  const job = step("job");
  for (const round of [1, 2]) await Promise[kind]([job, step("tick")]).then(mail(round));
};
const SAFE = {
  all: (step, mail) => Promise.all([step("a").then(mail(1)), step("b"), 5]).then(mail(2)),
  allSettled: (step, mail) => Promise.allSettled(new Set([step("a").then(mail(1)), step("b")])).then(mail(2)),
  race: polls("race"),
  any: polls("any"),
  "joins within helpers": async (step, mail, ctx) => {
    const inner = ctx.saga((own) => Promise.all([step("a", 0, own).then(mail(1, own)), step("b", 0, own)]));
    await nested(Promise.all([inner, step("c")]), 10);
    await mail(2)();
    await ctx.race([(own) => step("d", 0, own)]);
    await mail(3)();
  },
};
for (const [name, program] of Object.entries(SAFE)) {
  test(`a step keeps its key after ${name}`, async () => {
    for await (const mails of orders(program)) {
      ok(mails.length > 1 && mails.every(({ id, hasKey, label }) => hasKey && id === `mail#${label}`), JSON.stringify(mails));
    }
  });
}

const SWAPPABLE = {
  "two branches": (a, b, mail) => [a.then(mail(1)), b.then(mail(2))],
  "two joins": (a, b, mail) => [Promise.all([a]).then(mail(1)), Promise.race([b]).then(mail(2))],
  "a branch beside a join": (a, b, mail) => [Promise.all([a.then(mail(1)), b]), nested(b, 5).then(mail(2))],
  "a branch beside a join's step": (a, b, mail) => [Promise.all([a.then(mail(1)), b]).then(mail(2)), nested(b, 5).then(mail(3))],
  "a join that fails early": (a, b, mail) => {
    const first = a.then(mail(1));
    return [first, Promise.all([first, b.then(() => Promise.reject(new Error("no")))]).catch(mail(2))];
  },
};
for (const [name, branches] of Object.entries(SWAPPABLE)) {
  test(`the last step has no key with ${name}`, async () => {
    for await (const mails of orders((step, mail) => Promise.all(branches(step("a"), step("b"), mail)))) {
      equal(mails.at(-1).hasKey, false, JSON.stringify(mails));
    }
  });
}
