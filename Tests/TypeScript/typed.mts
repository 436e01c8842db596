// It must compile against the installed package, with an error in each marked line.

import { App, type Context, type Schema, signal } from "raftoral";
import { serve } from "raftoral/testing";

declare const day: Schema<Date, string>;
const app = new App("shop");
const [approval, stop] = [signal<boolean>("approval"), signal("stop")];
const ship = app.function("ship", async (_, when) => when.getTime(), { schema: day });

const buy = app.function("buy", async (ctx, order: { cents: number }) => {
  const receipt = await ctx.step("charge", async ({ key }) => ({ key, at: new Date(), cents: order.cents }));
  receipt.at.getTime();
  // @ts-expect-error: a stored URL is a string
  (await ctx.step("link", () => new URL("http://127.0.0.1/"))).host;
  (await ctx.step("day", () => new Date(), { schema: day })).getTime();
  await ctx.step("hold", async ({ key }) => ({ key }), { undo: ({ undoneKey }, held) => held?.key.trim() ?? undoneKey });
  // @ts-expect-error: the step may have no result
  await ctx.step("hold", () => "receipt", { undo: (_, held) => held.trim() });
  for (const id of ["a", 7, 7n]) await ctx.step("charge", ({ key }) => key, { id });
  // @ts-expect-error: an activity has no key
  await ctx.activity("ship", [], { queue: "warehouse", id: 7 });
  // @ts-expect-error
  await ctx.sleep("3 days");
  // @ts-expect-error
  await ctx.child(ship, 1);
  // @ts-expect-error
  const text: string = await ctx.receive(approval);
  const first: boolean | number = await ctx.race([ctx.receive(approval), (ctx) => ctx.child(ship, text)]);
  const second: number = await ctx.saga(({ race }) => race([(ctx) => ctx.child(ship, text)]));
  await ctx.saga(async (undo) => undo("release", () => second));
  ctx.onUpdate("pay", (ctx, cents: number) => ctx.sleep(cents), { context: true, validator: (cents) => cents > 0 });
  ctx.onUpdate("note", (cents: number) => cents, { validator: (cents) => cents > 0 });
  return first ? receipt.key : ctx.continueAsNew(order);
});

await (await serve(app)).skip("1d");
const run = await buy.options({ id: "a", signal: [approval, true] }).start({ cents: 1 });
await run.signal(stop);
await run.signal(stop, undefined, { id: "stop" });
await run.signal(approval, true, { id: "approval" });
// @ts-expect-error
await run.signal(approval, undefined, { id: "approval" });
(await run.result()).toUpperCase();
// @ts-expect-error
await buy.start({ cents: "1" });
// @ts-expect-error
await run.signal(approval, "yes");
// @ts-expect-error
await run.signal(approval);

type Json = string | number | boolean | null | Json[] | { [key: string]: Json };
type Dates = Date | Dates[] | { [key: string]: Dates };
declare const dates: Dates;
app.function("carries", async (ctx, json: Json, file: { id: bigint; content: Uint8Array }, count: number = 0) => {
  const same: typeof file = await ctx.step("file", () => file);
  const texts: [Json, Dates] = [await ctx.step("json", () => json), await ctx.step("dates", () => dates)];
  // @ts-expect-error: the handler would get a string
  ctx.onUpdate("postpone", (link: URL) => link.host);
  return [same, texts, count + 1];
});
// @ts-expect-error: the function would get a string
app.function("redeem", async (_, coupon: { terms?: URL }) => coupon.terms);
// @ts-expect-error
app.function("links", async (_, links: Map<string, Set<URL>>[]) => links.length);
app.function("count", async (_, stock: Map<string, Set<Date>>[], coupon: { expires?: Date }) => [stock, coupon]);

declare class Money {
  private cents: number;
  constructor(cents: number);
  total(): number;
}
declare class Decimal {
  constructor(text: string);
  times(factor: number): Decimal;
  toJSON(): string;
}
declare module "raftoral" {
  interface Serialized {
    Decimal: Decimal;
  }
}
app.serializer(Money, { name: "Money", dump: (money) => money.total(), load: (cents) => new Money(cents) });
// @ts-expect-error: load gets what dump has returned
app.serializer(Decimal, { name: "Decimal", dump: () => 1, load: (text) => new Decimal(text) });
app.function("price", async (ctx, price: { net: Money; rate: Decimal }): Promise<typeof price> => ctx.step("echo", () => price));
export function wrapped<T>(body: (ctx: Context, input: T) => Promise<number>) {
  return app.function("wrapped", body);
}

declare const visit: Schema<{ last: Date | null; pages: string[] }>;
const accounts = app.object("Account", () => ({ cents: 0, opened: new Date(0) }));
const visitors = app.object("Visitor", () => ({ last: null, pages: [] }), { schema: visit });
const add = accounts.method("add", async (ctx, cents: number) => (ctx.state.cents += cents));
visitors.method("see", async ({ state, key }, when) => state.pages.push(key + when.getTime() + state.last?.getTime()), {
  schema: day,
});
accounts.method("move", (ctx, to: string) =>
  ctx.saga(async (ctx) => {
    (await ctx.child(add.of(to), ctx.state.cents)).toFixed();
    // @ts-expect-error
    ctx.undoCall(add.of(to), "1");
    // @ts-expect-error: it has no key
    await ctx.startChild(add, 1);
    return (await ctx.read(accounts, to)).opened.getTime();
  }),
);
(await add.of("ada").options({ id: "pay-7" }).call(5)).toFixed();
// @ts-expect-error
add.of("ada").options({ reuse: true });
// @ts-expect-error: the key may have no state
(await app.remoteObject<number>("Count", { queue: "other" }).read("ada")).toFixed();
