// A request is the first to load the package. Prints the stores that a function and a step then see.

const { AsyncLocalStorage } = require("node:async_hooks");

const tenants = new AsyncLocalStorage();
const tenant = () => tenants.getStore() ?? "none";

const { App } = tenants.run("acme", () => require("raftoral"));

setImmediate(async () => {
  const app = new App(`late-${process.pid}`, { lease: "2m" });
  const fn = app.function("fn", async (ctx) => [tenant(), await ctx.step("read", tenant)]);
  const connection = await app.serve(process.argv[2]);
  console.log(JSON.stringify(await (await fn.start()).result()));
  await connection.close();
});
