// The examples of docs/functions/objects.md.

import { App, Failed } from "raftoral";

export const app = new App("bank");

export const accounts = app.object("Account", () => ({ cents: 0 })); // the state of a new key

export const add = accounts.method("add", async (ctx, cents: number) => {
  ctx.state.cents += cents;
  if (ctx.state.cents < 0) throw new Failed(`${ctx.key} is overdrawn`); // stores nothing
  return ctx.state.cents;
});

export async function deposit(paymentId: string): Promise<Map<string, number>> {
  await add.of("ada").options({ id: paymentId }).call(500);
  const balances = new Map<string, number>();
  for await (const key of accounts.keys({ prefix: "a" })) balances.set(key, (await accounts.read(key)).cents);
  return balances;
}

export const transfer = app.function("transfer", async (ctx, source: string, target: string, cents: number) => {
  return await ctx.saga(async (ctx) => {
    await ctx.child(add.of(source), -cents);
    ctx.undoCall(add.of(source), cents);
    return await ctx.child(add.of(target), cents);
  });
});

export const close = accounts.method("close", async (ctx): Promise<void> => {
  if (ctx.state.cents === 0) ctx.clear();
  else await ctx.startChild(close.of(ctx.key).options({ delay: "24h" }));
});

export const shop = new App("shop");
const bank = shop.remoteObject("Account", { queue: "bank", initial: () => ({ cents: 0 }) });
const credit = bank.remoteMethod<[cents: number], number>("add");

export const reward = shop.function("reward", async (ctx, customer: string) => {
  const balance = await ctx.read(bank, customer);
  return await ctx.child(credit.of(customer), Math.floor(balance.cents / 100));
});
