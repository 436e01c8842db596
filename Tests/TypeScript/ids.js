// Serves the functions of python_ids.py, with the options in its argument.

const { readFileSync } = require("node:fs");
const { App, Failed, RunFailed } = require("raftoral");

const OPTIONS = JSON.parse(process.argv[2]);
const app = new App(OPTIONS.queue);
const accounts = app.object("Account", () => []);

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
app.serve(address, { namespace }).then(() => console.log("serving"));
