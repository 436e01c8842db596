// A request is the first to load the package. Prints the stores that it, a function and a step then see.

const { AsyncLocalStorage } = require("node:async_hooks");

const tenants = new AsyncLocalStorage();
const tenant = () => tenants.getStore() ?? "none";

tenants.run("acme", async () => {
  const app = new (require("raftoral").App)(`late-${process.pid}`, { lease: "2m" });
  const fn = app.function("fn", async (ctx) => [tenant(), await ctx.step("read", tenant)]);
  const connection = await app.serve(process.argv[2]);
  console.log(JSON.stringify([tenant(), ...(await (await fn.start()).result())]));
  await connection.close();
});
