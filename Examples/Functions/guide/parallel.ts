// The examples of docs/functions/parallel.md.

import { App, type Context } from "raftoral";
import { sendMail, warehouse } from "./services";

export const app = new App("fulfillment");

export const reserveAll = app.function("reserveAll", async (ctx, items: string[]) => {
  const steps = items.map((item, line) =>
    ctx.step("reserve", ({ key }) => warehouse.reserve(item, { idempotencyKey: key }), { id: line }),
  );
  return await Promise.all(steps);
});

const reserveOne = app.function("reserveOne", (ctx, item: string) =>
  ctx.step("reserve", ({ key }) => warehouse.reserve(item, { idempotencyKey: key })),
);

export const restock = app.function("restock", async (ctx, items: string[]) => {
  return await ctx.map(reserveOne, items, { limit: 20 });
});

export const track = app.function("track", async (ctx) => {
  const delivery = async (ctx: Context): Promise<string> => {
    await ctx.receive("collected");
    await ctx.receive("delivered");
    return "on time";
  };
  return (await ctx.race([delivery, ctx.sleep("5d")])) ?? "late";
});

export const reserveInTime = app.function("reserveInTime", async (ctx, items: string[]) => {
  const reserve = async (ctx: Context): Promise<string> => {
    try {
      for (const [line, item] of items.entries()) {
        const step = ctx.step("reserve", ({ key }) => warehouse.reserve(item, { idempotencyKey: key }), { id: line });
        await step.catch(() => ctx.throwIfCancelled());
      }
      return "tried all";
    } finally {
      await ctx.cleanUp((ctx) => ctx.step("mail", () => sendMail("the reservations have ended")));
    }
  };
  return (await ctx.race([reserve, ctx.sleep("1h")])) ?? "late";
});

export const askForReview = app.function("askForReview", async (ctx, orderId: string) => {
  await ctx.step("mail", () => sendMail(`please review ${orderId}`));
});

export const fulfill = app.function("fulfill", async (ctx, items: string[]) => {
  const reservations = await ctx.child(reserveAll, items);
  await ctx.startChild(askForReview.options({ id: `review-${ctx.id}`, delay: "14d" }), ctx.id);
  return reservations;
});

const ship = app.remote<[label: string], string>("ship", { queue: "shipping" });

export const dispatch = app.function("dispatch", async (ctx, item: string) => {
  const label = await ctx.activity<string>("print_label", [item], { queue: "labels" });
  return await ctx.child(ship, label);
});
