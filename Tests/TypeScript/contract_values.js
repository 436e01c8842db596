// The TypeScript side of Tests/Python/contract/values/test_values.py. Its argument is the address of the node.

const { App } = require("raftoral");

const app = new App("typescript");
const objects = app.object("values-typescript", () => ({}));

const PARSERS = {
  time: (text) => new Date(Number(text)),
  decimal: String,
  integer: (text) => (Number.isSafeInteger(Number(text)) ? Number(text) : BigInt(text)),
  float: Number,
  text: String,
  uuid: String,
};

/** The types that the manual promises for each kind. A number that prints the right digits may still be rounded. */
const HAS_ITS_TYPE = {
  time: (value) => value instanceof Date || typeof value === "string",
  decimal: (value) => ["string", "number", "bigint"].includes(typeof value),
  integer: (value) => (Number.isSafeInteger(Number(value)) ? typeof value === "number" : typeof value === "bigint"),
  float: (value) => typeof value === "number",
  text: (value) => typeof value === "string",
  uuid: (value) => typeof value === "string",
};

function mapped(columns, change) {
  return Object.fromEntries(Object.entries(columns).map(([kind, column]) => [kind, column.map((one) => change(kind, one))]));
}

function made(shape, texts) {
  const columns = mapped(texts, (kind, text) => PARSERS[kind](text));
  return shape === "record" ? columns : columns[shape][0];
}

function described(shape, value) {
  return mapped(shape === "record" ? value : { [shape]: [value] }, (kind, one) => {
    if (!HAS_ITS_TYPE[kind](one)) return `the ${typeof one} ${one}`;
    return String(kind === "time" ? new Date(one).getTime() : one);
  });
}

for (const shape of ["record", "time", "decimal", "integer"]) {
  const describe = async (_, value) => described(shape, value);
  app.function(`describe-${shape}`, describe);
  objects.method(shape, describe);
  app.function(`make-${shape}`, async (_, texts) => made(shape, texts));
  app.function(`signal-${shape}`, async (ctx) => described(shape, await ctx.receive("value")));
  app.function(`update-${shape}`, async (ctx) => {
    ctx.onUpdate("value", (value) => described(shape, value));
    await ctx.receive("end");
  });
}

function remote(role, { shape, queue }) {
  return app.remote(`${role}-${shape}`, { queue });
}

async function useClient(order) {
  const { call, shape, texts, language, queue } = order;
  const value = made(shape, texts);
  if (call === "start") return (await remote("describe", order).start(value)).result();
  if (call === "update") return (await remote("update", order).start()).update("value", [value]);
  if (call === "object")
    return app.remoteObject(`values-${language}`, { queue }).remoteMethod(shape).of("typescript").call(value);
  if (call === "result") return described(shape, await (await remote("make", order).start(texts)).result());
  const run = await remote("signal", order).start();
  await run.signal("value", value);
  return run.result();
}

app.function("send", async (ctx, order) => {
  if (order.call === "child") return ctx.child(remote("describe", order), made(order.shape, order.texts));
  return ctx.step("call", () => useClient(order), { attempts: 1, onMaxAttempts: "fail" });
});

app.serve(process.argv[2]);
