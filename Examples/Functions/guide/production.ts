// The examples of docs/functions/production.md.

import { strict as assert } from "node:assert";
import { once } from "node:events";
import { deflateSync, inflateSync } from "node:zlib";
import { App, type Codec, type Context, type Handle, type Middleware } from "raftoral";
import { bank, sendMail } from "./services";

export const app = new App("shop");

export const buy = app.function("buy", async (ctx, customer: string, cents: number) => {
  ctx.setAttributes({ Customer: customer });
  ctx.logger.info(`charging ${customer}`);
  return await ctx.step("charge", ({ key }) => bank.charge(cents, { idempotencyKey: key }), { queue: "bank" });
});

export async function placeOrder(orderId: string, customer: string, cents: number): Promise<Handle<string>> {
  return await buy.options({ id: orderId, fairnessKey: customer }).start(customer, cents);
}

async function bill(ctx: Context): Promise<void> {
  // After an outage, several runs come on one day. Only a run that you start by hand has no scheduled time.
  const due = ctx.scheduledTime ?? (await ctx.now());
  await ctx.step("mail", () => sendMail(`the invoice for ${due.toISOString().slice(0, 10)}`));
}

app.function("bill", bill, { schedule: "0 9 * * *", overlap: "wait" });

const logAttempt: Middleware = async (attempt, next) => {
  console.info(`${attempt.workflowId}: ${attempt.name}, attempt ${attempt.number}`);
  return await next();
};

export const compression: Codec = {
  encode: (payloads) =>
    payloads.map(({ metadata, data }) => ({
      metadata: { ...metadata, encoding: Buffer.from("binary/deflated"), inner: metadata?.encoding ?? Buffer.of() },
      data: deflateSync(data ?? ""),
    })),
  decode: (payloads) =>
    payloads.map((payload) => {
      const { inner, ...metadata } = payload.metadata ?? {};
      return inner ? { metadata: { ...metadata, encoding: inner }, data: inflateSync(payload.data ?? "") } : payload;
    }),
};

export async function workerMain(): Promise<void> {
  const worker = await app.serve(undefined, { queues: ["bank"], middleware: [logAttempt], codec: compression });
  await once(process, "SIGTERM");
  await worker.close();
}

export async function clientMain(): Promise<void> {
  const connection = await app.connect(undefined, { codec: compression });
  // `use` chooses the connection. You need it only if the app is connected to several namespaces.
  const run = await connection.use(() => placeOrder("order-7", "ada", 900));
  assert.equal(await run.result(), "receipt for 900");
  await connection.close();
}
