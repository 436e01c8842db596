// Serves the bank of python_ledger.py, with the options in its argument.

const { App, Failed } = require("raftoral");

const { address, lease, model } = JSON.parse(process.argv[2]);
const app = new App("typescript", { lease: 1000 * lease });
const accounts = app.object("Account", () => ({ count: 0, cents: 0, ...(model === 2 && { volume: 0 }) }));

const add = accounts.method("add", async (ctx, cents, waits) => {
  ctx.state.count += 1;
  ctx.state.cents += cents;
  if (model === 2) ctx.state.volume += Math.abs(cents);
  if (waits) await ctx.receive("go");
  if (cents % 4 === 0) await ctx.step("notify", () => {}, { attempts: 100, backoff: 100, backoffMax: 1000 });
  if (ctx.state.cents < 0 || ctx.key === "closed") throw new Failed("refused", { type: "Refused" });
  return { key: ctx.key, count: ctx.state.count, added: cents, cents: ctx.state.cents, model };
});

app.function("transfer", async (ctx, name, source, target, cents) => {
  const lines = [];
  const book = async (part, key, amount) => {
    try {
      lines.push(await ctx.child(add.of(key).options({ id: `${name}-${part}` }), amount, false));
      return true;
    } catch (error) {
      if (error.type !== "Refused") throw error;
      return false;
    }
  };
  if ((await book("out", source, -cents)) && !(await book("in", target, cents))) await book("back", source, cents);
  return lines;
});

app.serve(address).then(() => console.log("serving"));
