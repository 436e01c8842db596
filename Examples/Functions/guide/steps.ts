// The examples of docs/functions/steps.md.

import { strict as assert } from "node:assert";
import { App, Failed, StepFailed } from "raftoral";
import { bank, sendMail, warehouse } from "./services";

export const app = new App("payments", { strict: true });

export const pay = app.function("pay", async (ctx, cents: number) => {
  return await ctx.step("charge", ({ key }) => bank.charge(cents, { idempotencyKey: key }));
});

export async function payOnce(): Promise<void> {
  const run = await pay.options({ id: "payment-7" }).start(900);
  assert.equal(await run.result(), "receipt for 900");

  const duplicate = await pay.options({ id: "payment-7" }).start(500);
  assert.equal(await duplicate.result(), "receipt for 900");
}

export const payInvoices = app.function("payInvoices", async (ctx, invoices: Record<string, number>) => {
  for (const [number, cents] of Object.entries(invoices)) {
    await ctx.step(`charge-${number}`, ({ key }) => bank.charge(cents, { idempotencyKey: key }));
  }
});

async function estimate(country: string): Promise<number> {
  if (country === "AQ") throw new Failed("we do not deliver there", { type: "NoDelivery" });
  return await warehouse.deliveryDays(country);
}

export const deliveryTime = app.function("deliveryTime", async (ctx, country: string) => {
  try {
    const days = await ctx.step("estimate", () => estimate(country), { attempts: 3, backoff: "2s", onMaxAttempts: "fail" });
    return `${days} days`;
  } catch (error) {
    if (!(error instanceof StepFailed) || error.type === "NoDelivery") throw error;
    return "about a week";
  }
});

export const takeStock = app.function("takeStock", async (ctx, shelves: string[]) => {
  return await ctx.step("count", ({ signal }) => warehouse.count(shelves, { signal }), { timeout: "1h" });
});

export const followUp = app.function("followUp", async (ctx) => {
  const surveyId = ctx.uuid();
  const ordered = await ctx.now();
  await ctx.sleep(`${7 + ctx.random()}d`);
  await ctx.step("mail", () => sendMail(`survey ${surveyId} about your order of ${ordered.toISOString()}`));
  return surveyId;
});
