// The examples of docs/functions/messages.md.

import { strict as assert } from "node:assert";
import { App, type Context, Failed, signal } from "raftoral";
import { bank } from "./services";

export const app = new App("approvals");

export const approval = signal<boolean>("approval");

export const purchase = app.function("purchase", async (ctx, cents: number) => {
  if (!(await ctx.receive(approval, { timeout: "3d", default: false }))) throw new Failed("not approved");
  return await ctx.step("charge", ({ key }) => bank.charge(cents, { idempotencyKey: key }));
});

export async function approve(purchaseId: string): Promise<void> {
  await purchase.handle(purchaseId).signal(approval, true, { id: "approval" });
}

export const review = app.function("review", async (ctx, purchaseId: string, cents: number) => {
  await ctx.send(purchaseId, approval, cents <= 1000);
});

export const withdraw = app.function("withdraw", async (ctx, purchaseId: string) => {
  await ctx.cancel(purchaseId);
  if (!ctx.isReplaying) console.log(`asked ${purchaseId} to cancel`);
});

export const fundraiser = app.function("fundraiser", async (ctx, goal: number) => {
  let total = 0;

  async function donate(ctx: Context, cents: number): Promise<string> {
    const receipt = await ctx.step("charge", ({ key }) => bank.charge(cents, { idempotencyKey: key }));
    total += cents;
    return receipt;
  }

  ctx.onQuery("total", () => total);
  ctx.onUpdate("donate", donate, { context: true, validator: (cents) => cents > 0 });
  await ctx.until(() => total >= goal);
  await ctx.waitForUpdates();
  return total;
});

export async function raiseFunds(): Promise<void> {
  const run = await fundraiser.start(1000);
  assert.equal(await run.update<string>("donate", [400]), "receipt for 400");
  assert.equal(await run.query<number>("total"), 400);
  await run.update("donate", [700]);
  assert.equal(await run.result(), 1100);
}

const earned = signal<number>("earned");

export const loyaltyCard = app.function("loyaltyCard", async (ctx, points: number) => {
  ctx.onQuery("points", () => points);
  while (!ctx.shouldContinueAsNew) points += await ctx.receive(earned);
  return ctx.continueAsNew(points);
});

export async function earn(customer: string, orderId: string, points: number): Promise<void> {
  await loyaltyCard.options({ id: `card-${customer}`, signal: [earned, points], signalId: orderId }).start(0);
}
