// Serves one version of the apps of generated_apps.py, as python_deploys.py does. Schemas stand for its models.

const { appendFileSync, readFileSync } = require("node:fs");
const { App, Failed, signal } = require("raftoral");

const OPTIONS = JSON.parse(process.argv[2]);
const SIDE_QUEUE = `${OPTIONS.queue}-side`;
const app = new App(OPTIONS.queue, { lease: 1000 * OPTIONS.lease, strict: true });

class SoldOut extends Failed {}

// A parser returns what it has made of a value, or throws. As in Zod, that of an object drops unknown fields.
const checked = (fits) => (value) => {
  if (!fits(value)) throw new TypeError(`${JSON.stringify(value)} does not fit`);
  return value;
};
const text = checked((value) => typeof value === "string");
const number = checked((value) => typeof value === "number");
const list = (item) => (value) => checked(Array.isArray)(value).map(item);
const optional = (parse, fallback) => (value) => (value === undefined ? fallback : parse(value));
const record = (fields) => (value) =>
  Object.fromEntries(Object.entries(fields).map(([name, parse]) => [name, parse(value[name])]));

function standard(parse) {
  const validate = (value) => {
    try {
      return { value: parse(value) };
    } catch ({ message }) {
      return { issues: [{ message }] };
    }
  };
  return { "~standard": { version: 1, vendor: "tests", validate } };
}

function model({ shape }) {
  const cents = { "renamed field": { amount: number }, "other type": { cents: list(number) } }[shape];
  const note = { "unset field": optional(text, ""), "set field": optional(text, ""), "required field": text }[shape];
  return record({ label: text, ...(cents ?? { cents: number }), ...(note && { note }) });
}

function make({ name, shape }, cents) {
  const fields = { "renamed field": { amount: cents }, "other type": { cents: [cents] } }[shape] ?? { cents };
  return { label: name, ...fields, ...(["set field", "required field"].includes(shape) && { note: "set" }) };
}

const read = ({ label, cents, amount, note = "" }) => [label, amount ?? [cents].flat()[0], note];
const withParameter = (line, body) => (line.parameter ? (ctx, value, _reason = "") => body(ctx, value) : body);

class Shop {
  targets = {};

  constructor(name, tree) {
    this.name = name;
    this.entry = tree.parts.find(({ kind }) => kind === "entry");
    const { shape } = tree.parts.find(({ kind }) => kind === "state");
    const added = { "unset field": { note: optional(text, "") }, "set field": { count: optional(number, 0) } }[shape];
    const state = record({ cents: number, entries: list(model(this.entry)), ...added });
    this.initial = () => state({ cents: 0, entries: [] });
    this.accounts = app.object(`${name}Account`, this.initial, { schema: standard(state) });
    this.declare(tree);
  }

  declare(line) {
    // A function with a schema takes one argument.
    const options = line.passes ? {} : { schema: standard(model(line)) };
    const bound = (method) => withParameter(line, (ctx, value) => method.call(this, ctx, line, value));
    if (line.kind === "app") app.function(this.name, bound(this.order), options);
    if (["child", "map"].includes(line.kind)) {
      this.targets[line.name] = app.function(this.name + line.target, bound(this.child), options);
    }
    if (["call", "delayed"].includes(line.kind)) {
      this.targets[line.name] = this.accounts.method(line.target, bound(this.book), options);
    }
    for (const part of line.parts ?? []) this.declare(part);
  }

  write(what, cents, facts) {
    appendFileSync("ledger", `${JSON.stringify({ app: this.name, what, cents, pid: process.pid, ...facts })}\n`);
  }

  act(attempt, what, cents, { hasKey = true, ...facts } = {}) {
    this.write(what, cents, { seen: [], key: hasKey ? attempt.key : null, attempt: attempt.number, ...facts });
  }

  async child(ctx, line, value) {
    const [label, cents] = read(value);
    await ctx.step("act", (attempt) => this.act(attempt, label, cents));
    return make(line, cents);
  }

  async book(ctx, line, value) {
    const [label, cents] = read(value);
    const { state } = ctx;
    const entry = model(this.entry)(make(this.entry, cents));
    const facts = { account: ctx.key, count: state.count ?? null };
    await ctx.step("act", (attempt) => this.act(attempt, label, cents, facts));
    const changes = { cents: state.cents + cents, ...("count" in state && { count: state.count + 1 }) };
    if (line.write === "append") state.entries.push(entry);
    if (line.write === "capped") state.entries = [...state.entries.slice(-1), entry];
    if (line.write === "overwrite") state.entries[0] = entry;
    if (line.write === "copy") ctx.state = { ...state, entries: [...state.entries, entry] };
    if (line.write === "new") ctx.state = { ...this.initial(), entries: [entry] };
    Object.assign(ctx.state, changes);
    return read(value);
  }

  see(ctx, seen, ...values) {
    seen.push(...values);
    if (!ctx.isReplaying) this.write("read", seen[0][1], { read: values });
  }

  async order(ctx, tree, value) {
    const seen = [];
    this.see(ctx, seen, read(value));
    for (const line of tree.parts) await this.follow(ctx, line, seen, false);
    return seen;
  }

  async follow(ctx, line, seen, isInSaga) {
    const cents = seen[0][1];
    const target = this.targets[line.name];
    const args = (amount) => [make(line, amount), ...(line.passes ? ["given"] : [])];
    switch (line.kind) {
      case "step":
      case "repeated":
        return this.see(ctx, seen, read(await this.step(ctx, line, [...seen], isInSaga)));
      case "signal":
        return this.see(ctx, seen, read(await this.receive(ctx, line)));
      case "timer":
        return this.wait(ctx, line, cents);
      case "call":
        this.see(ctx, seen, await ctx.child(target.of(line.key), ...args(cents)));
        return isInSaga && ctx.undoCall(target.of(line.key), ...args(-cents));
      case "delayed":
        return ctx.startChild(target.of(line.key).options({ delay: 100 }), ...args(cents));
      case "child":
        return this.see(ctx, seen, read(await ctx.child(target, ...args(cents))));
      case "map": {
        const items = [make(line, cents + 1), make(line, cents + 2)];
        return this.see(ctx, seen, ...(await ctx.map(target, items, { limit: 2 })).map(read));
      }
      case "saga":
        return this.saga(ctx, line, seen);
    }
  }

  async saga(ctx, line, seen) {
    try {
      await ctx.saga(async (ctx) => {
        for (const part of line.parts) await this.follow(ctx, part, seen, true);
        if (line.fails) throw new SoldOut("sold out");
      });
    } catch (error) {
      if (!(error instanceof SoldOut)) throw error;
    }
  }

  step(ctx, line, seen, isInSaga) {
    const cents = seen[0][1];
    const hasKey = line.kind === "step";
    const body = (attempt) => {
      this.act(attempt, line.name, cents, { seen, hasKey, text: line.text });
      return make(line, cents);
    };
    const { attempts, timeout } = line.options;
    return ctx.step(line.step, line.inThread ? async (attempt) => body(attempt) : body, {
      schema: standard(model(line)),
      ...(attempts && { attempts, timeout: 1000 * timeout }),
      ...(line.hasId && { id: line.name }),
      ...(line.isQueued && { queue: SIDE_QUEUE }),
      ...(isInSaga && hasKey && { undo: (attempt) => this.act(attempt, line.name, -cents) }),
    });
  }

  receive(ctx, line) {
    const awaited = signal(line.name, standard(model(line)));
    const timeout = 1000 * line.seconds;
    if (line.form === "block") return ctx.race([ctx.receive(awaited), ctx.sleep(timeout)]);
    return ctx.receive(awaited, line.form === "option" ? { timeout, default: null } : {});
  }

  /** For a timer's length, or for a signal that never comes. */
  async wait(ctx, line, cents) {
    const began = await ctx.now();
    if (!ctx.isReplaying) this.write(line.name, cents, { asked: line.seconds });
    await (line.form === "sleep" ? ctx.sleep(1000 * line.seconds) : this.receive(ctx, line));
    // Reading the clock is a step, after which the other version may continue.
    if (!ctx.isReplaying) this.write(line.name, cents, { woke: line.seconds });
    const waited = ((await ctx.now()) - began) / 1000;
    if (!ctx.isReplaying) this.write(line.name, cents, { waited });
  }
}

async function serve({ address, apps, cache }) {
  for (const [name, tree] of Object.entries(JSON.parse(readFileSync(apps, "utf8")))) new Shop(name, tree);
  const connection = await app.serve(address, { cache, queues: [SIDE_QUEUE] });
  process.once("SIGTERM", connection.close);
  console.log("serving");
}

serve(OPTIONS);
