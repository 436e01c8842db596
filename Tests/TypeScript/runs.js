// An app that makes one call for each line of its input. consoles.py has the fields, and python_runs.py is its twin.

const { randomBytes } = require("node:crypto");
const { createInterface } = require("node:readline");
const { App, Failed } = require("raftoral");

const given = JSON.parse(process.argv[2]);
const app = new App(given.queue, { onMaxAttempts: given.portable ? "fail" : "pause", lease: "120s" });
const camel = (name) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());

// Like a cipher, it never gives the same bytes twice.
const salting = {
  encode: (payloads) =>
    payloads.map(({ metadata, data }) => ({
      metadata: { encoding: Buffer.from("binary/salted"), inner: metadata.encoding, salt: randomBytes(8) },
      data: Buffer.from(data).reverse(),
    })),
  decode: (payloads) =>
    payloads.map(({ metadata, data }) => ({ metadata: { encoding: metadata.inner }, data: Buffer.from(data).reverse() })),
};

const objects = new Map();
const store = { put: async (name, data) => objects.set(name, data), get: async (name) => objects.get(name) };

const obey = app.function(
  "obey",
  async (ctx, progress) => {
    if (progress !== undefined) ctx.setProgress(progress);
    const order = await ctx.receive("go");
    if (order === "continue") return ctx.continueAsNew();
    if (order === "fail") throw new Failed("no");
    if (order === "bug") throw new TypeError("a bug");
    if (order === "child") await ctx.child(pay.options({ attributes: { Parent: ctx.id } }), 2);
  },
  { overlap: "wait" },
);

const pay = app.function(
  "pay",
  async (ctx, attempts) => {
    await ctx.step("reserve", () => {});
    const charge = () => Promise.reject(Object.assign(new Error("the bank is down"), { name: "ConnectionError" }));
    return (await ctx.step("charge", charge, { attempts, backoff: 1 })).code;
  },
  { overlap: "wait" },
);

const functions = { obey, pay, foreign: app.remote("obey", { queue: `${given.queue}-other` }) };
if (!given.portable) {
  functions.limited = app.function(`${given.queue}-limited`, async (ctx) => ctx.receive("go"), {
    key: (key) => key,
    limitPerKey: 1,
    overlap: "wait",
  });
}

async function call(name, options, handle, method, args, keywords) {
  const fn = functions[name].options(options);
  const named = Object.entries(keywords).map(([key, value]) => [camel(key), value ?? undefined]);
  if (named.length) args.push(Object.fromEntries(named));
  const result = await (handle ? fn[camel(handle[0])](handle[1]) : fn)[camel(method)](...args);
  if (method === "page") return [result.runs, result.cursor];
  if (method !== "list") return method === "start" || method === "schedule" ? result.id : result;
  const runs = [];
  for await (const run of result) runs.push(run);
  return runs;
}

async function main() {
  const options = given.salted ? { codec: salting, store } : {};
  await app.connect(given.address, options);
  let serving;
  for await (const line of createInterface({ input: process.stdin })) {
    const [order, answer] = [JSON.parse(line), {}];
    try {
      if (order === "serve") serving = await app.serve(given.address, options);
      else answer.value = await (order === "stop" ? serving.close() : call(...order));
    } catch (error) {
      answer.error = String(error);
    }
    console.log(JSON.stringify(answer, (_, value) => value ?? null).replace('"isStuck"', '"is_stuck"'));
  }
}

main();
