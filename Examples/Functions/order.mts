// Kill this program after it has charged, and start it again: it ships, and does not charge twice.
import { App } from "raftoral";

const app = new App("node-orders");

const buy = app.function("buy", async (ctx, item: string) => {
  await ctx.step("charge", () => console.log("charged for", item));
  await ctx.sleep("5s");
  return `shipped ${item}`;
});

async function main() {
  const connection = await app.serve();
  const run = await buy.options({ id: "order-8" }).start("a book");
  console.log(await run.result());
  await connection.close();
}

main();
