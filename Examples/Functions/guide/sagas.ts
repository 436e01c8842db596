// The examples of docs/functions/sagas.md.

import { strict as assert } from "node:assert";
import { App, Failed, RunFailed } from "raftoral";
import { approval } from "./messages";
import { bank, warehouse } from "./services";

export const app = new App("checkouts");

export const checkout = app.function("checkout", async (ctx, items: string[], cents: number) => {
  return await ctx.saga(async (ctx) => {
    for (const [line, item] of items.entries()) {
      await ctx.step("reserve", ({ key }) => warehouse.reserve(item, { idempotencyKey: key }), {
        id: line,
        undo: ({ undoneKey }) => warehouse.release({ reservationKey: undoneKey }),
      });
    }
    const receipt = await ctx.step("charge", ({ key }) => bank.charge(cents, { idempotencyKey: key }), {
      undo: ({ undoneKey }, _receipt) => bank.refund({ chargeKey: undoneKey }),
    });
    if (!(await ctx.receive(approval))) throw new Failed("not approved");
    return receipt;
  });
});

const setAside = app.function("setAside", async (ctx, item: string, key: string) => {
  await ctx.step("reserve", () => warehouse.reserve(item, { idempotencyKey: key }));
});

export const hold = app.function("hold", async (ctx, item: string) => {
  const key = ctx.uuid();
  await ctx.saga(async (ctx) => {
    ctx.undo("release", () => warehouse.release({ reservationKey: key }), { attempts: 20 });
    await ctx.child(setAside, item, key);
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
