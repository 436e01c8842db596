// The examples of docs/functions/changing-code.md, and the replay in testing.md.

import { App, type Attempt, type Context } from "raftoral";
import { replay } from "raftoral/testing";
import { bank, sendMail } from "./services";

export const app = new App("orders", { build: "1.1" });

export const order = app.function("order", async (ctx, cents: number) => {
  const receipt = await ctx.step("charge", ({ key }) => bank.charge(cents, { idempotencyKey: key }));
  if (ctx.patched("mail-receipt")) await ctx.step("mail", () => sendMail(receipt));
  await ctx.receive("packed", { timeout: "1h" });
  return receipt;
});

export async function mailReceipt(ctx: Context, receipt: string): Promise<void> {
  ctx.deprecatePatch("mail-receipt");
  await ctx.step("mail", () => sendMail(receipt));
}

export async function fixedOrder(ctx: Context, cents: number): Promise<void> {
  const pay = ({ key }: Attempt) => bank.charge(cents, { idempotencyKey: key });
  const receipt = await ctx.step("charge", pay, { formerNames: ["authorize"] });
  if (ctx.patched("add-mail", { step: "mail", id: receipt })) await ctx.step("mail", () => sendMail(receipt), { id: receipt });
}

export async function checkDeploy(): Promise<void> {
  await app.check(undefined, { namespace: "default" });
}

export async function checkReplay(): Promise<void> {
  const count = await replay(app, "runs.jsonl");
  console.log(`${count} runs replay`);
}
