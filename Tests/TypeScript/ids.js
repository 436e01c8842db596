// Serves the functions of python_ids.py, with the options in its argument.

const { randomBytes } = require("node:crypto");
const { readFileSync } = require("node:fs");
const { App, Failed, RunFailed } = require("raftoral");
const { sealing } = require("./sealing");

const OPTIONS = JSON.parse(process.argv[2]);
const app = new App(OPTIONS.queue);
const accounts = app.object("Account", () => []);

const isSealed = ({ metadata }) => String(metadata.encoding) === "binary/sealed";
const salted = {
  encode: async (payloads) =>
    (await sealing.encode(payloads)).map((one) => ({ ...one, data: Buffer.concat([one.data, randomBytes(8)]) })),
  decode: (payloads) => sealing.decode(payloads.map((one) => (isSealed(one) ? { ...one, data: one.data.subarray(0, -8) } : one))),
};

const keyed = app.function("keyed", async (ctx, value) => {
  if (value === "fail") throw new Failed("sold out");
  return await ctx.step("key", (attempt) => attempt.key);
});

const add = accounts.method("add", async (ctx, value) => ctx.state.push(value));

app.function("asks", async (ctx, kind, options, value) => {
  try {
    return await ctx.child((kind === "call" ? add.of(OPTIONS.queue) : keyed).options(options), value);
  } catch (error) {
    if (!(error instanceof RunFailed)) throw error;
    return `${error.type}: ${error.message}`;
  }
});

app.function("maps", async (ctx) => {
  const items = await ctx.step("listed", () => JSON.parse(readFileSync("items", "utf8")));
  return await ctx.map(keyed, items, { limit: 2, id: (item) => item.number });
});

const { address, namespace } = OPTIONS;
app.serve(address, { namespace, codec: OPTIONS.salted ? salted : undefined }).then(() => console.log("serving"));
