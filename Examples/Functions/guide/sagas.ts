// The examples of docs/functions/sagas.md.

import { strict as assert } from "node:assert";
import { App, Failed, RunFailed } from "raftoral";
import { approval } from "./messages";
import { reserveAll } from "./parallel";
import { bank, warehouse } from "./services";

export const app = new App("checkouts");

export const checkout = app.function("checkout", async (ctx, items: string[], cents: number) => {
  return await ctx.saga(async (ctx) => {
    for (const item of items) {
      await ctx.step("reserve", () => warehouse.reserve(item), { id: item, undo: () => warehouse.release(item) });
    }
    const receipt = await ctx.step("charge", ({ key }) => bank.charge(cents, { idempotencyKey: key }), {
      undo: ({ undoneKey }, _receipt) => bank.refund({ chargeKey: undoneKey }),
    });
    if (!(await ctx.receive(approval))) throw new Failed("not approved");
    return receipt;
  });
});

export const hold = app.function("hold", async (ctx, item: string) => {
  await ctx.saga(async (ctx) => {
    ctx.undo("release", () => warehouse.release(item), { attempts: 20 });
    await ctx.child(reserveAll, [item]);
    await ctx.receive("collected", { timeout: "1h" });
  });
});

export async function orderWithinADay(items: string[], cents: number): Promise<string> {
  const run = await checkout.options({ timeout: "1d" }).start(items, cents);
  return await run.result(); // after a day: refunds, releases, and then throws RunFailed
}

export async function cancelOrder(orderId: string): Promise<string> {
  const run = checkout.handle(orderId);
  await run.cancel();
  try {
    return await run.result(); // waits for the compensations
  } catch (error) {
    if (!(error instanceof RunFailed)) throw error;
    return error.type; // "Cancelled"
  }
}

export async function abandonOrder(orderId: string): Promise<void> {
  const run = checkout.handle(orderId);
  await run.terminate("settled by hand");
  assert.equal(await run.status(), "terminated");
}
