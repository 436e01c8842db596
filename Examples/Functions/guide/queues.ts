// The examples of docs/functions/queues.md.

import { App, type Connection } from "raftoral";
import { sendMail, warehouse } from "./services";

export const app = new App("reports");

export const report = app.function(
  "report",
  async (ctx, job: { customer: string; shelf: string }) => {
    return await ctx.step("count", ({ signal }) => warehouse.count([job.shelf], { signal }));
  },
  { key: (job) => job.customer, limit: 50, limitPerKey: 2 },
);

const mail = app.stepQueue("mail", { limit: 20, rate: 100, ratePerKey: 5 });

export const notify = app.function(
  "notify",
  async (ctx, _customer: string, text: string) => {
    await ctx.step("mail", () => sendMail(text), { queue: mail });
  },
  { key: (customer) => customer },
);

export async function serveMail(): Promise<Connection> {
  return await app.serve(undefined, { only: [mail] });
}

export async function release(): Promise<void> {
  const connection = await app.connect();
  await app.applyLimits().finally(connection.close);
}
