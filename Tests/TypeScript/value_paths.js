// Each way into and out of a run keeps a value. test_value_paths.py runs it with the address of a server.

const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { App, Failed, signal } = require("raftoral");

const days = new Map([[7, new Set([new Date(5)])]]);
const SENT = { id: 5n, content: Buffer.from("hello"), days, link: new URL("http://127.0.0.1/") };
const schema = { "~standard": { validate: (value) => ({ value: { drawn: randomUUID(), ...value } }) } };
const reverse = (payloads) => payloads.map(({ metadata, data }) => ({ metadata, data: Buffer.from(data).reverse() }));
const app = new App("values");
app.serializer(URL, { name: "URL", dump: (url) => url.href, load: (href) => new URL(href), equal: (a, b) => a.href === b.href });
const seen = [];
let ready;
const readiness = new Promise((resolve) => {
  ready = resolve;
});

const child = app.function("child", async (_, value) => value);

async function body(ctx, { value, isFirst, drawn }) {
  if (isFirst) return ctx.continueAsNew({ value });
  ctx.onQuery("echo", (given) => given);
  ctx.onUpdate("echo", (given) => given);
  await ctx.step("ready", () => ready());
  const orders = [drawn, await ctx.step("load", () => ({}), { schema }), await ctx.receive(signal("order", schema))];
  await ctx.step("note", () => seen.push(orders));
  const saga = ctx.saga(async (ctx) => {
    const stepped = await ctx.step("echo", () => value, { undo: (_, result) => seen.push(result) });
    await ctx.step("refuse", () => Promise.reject(new Failed("no", { details: [stepped] })));
  });
  const detail = await saga.catch((error) => error.details[0]);
  await ctx.step("note", () => seen.push(orders));
  return [detail, await ctx.child(child, value), await ctx.receive("carried"), await ctx.receive("last")];
}

const passes = app.function("passes", body, { schema });

app.serve(process.argv[2], { cache: 0, codec: { encode: reverse, decode: reverse } }).then(async (connection) => {
  const run = await passes.options({ signal: ["carried", SENT] }).start({ value: SENT, isFirst: true });
  await readiness;
  assert.deepEqual([await run.update("echo", [SENT]), await run.query("echo", [SENT])], [SENT, SENT]);
  await run.signal("order", {});
  await run.signal("last", SENT);
  assert.deepEqual(await run.result(), Array(4).fill(SENT));
  assert.deepEqual(seen.slice(1), [SENT, seen[0]]);
  await connection.close();
});
