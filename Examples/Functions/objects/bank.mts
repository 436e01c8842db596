// Accounts and transfers. Kill this program at any time, or run it again: each id moves money once.
import { App, Failed, RunFailed } from "raftoral";

const app = new App("node-bank");

const accounts = app.object("NodeAccount", () => ({ cents: 0, isOpen: false }));

const openAccount = accounts.method("openAccount", async (ctx, cents: number) => {
  if (!ctx.state.isOpen) ctx.state = { cents, isOpen: true };
});

const add = accounts.method("add", async (ctx, cents: number) => {
  if (!ctx.state.isOpen) throw new Failed(`${ctx.key} has no account`);
  ctx.state.cents += cents;
  if (ctx.state.cents < 0) throw new Failed(`${ctx.key} has too little money`); // A failed call stores nothing.
});

// A function holds no key while it waits, so opposite transfers cannot block each other.
const transfer = app.function("transfer", async (ctx, source: string, target: string, cents: number) => {
  if (!Number.isSafeInteger(cents) || cents <= 0) throw new Failed("the amount must be a positive integer");
  await ctx.saga(async (ctx) => {
    await ctx.child(add.of(source), -cents);
    ctx.undoCall(add.of(source), cents);
    await ctx.child(add.of(target), cents);
  });
});

async function pay(paymentId: string, target: string, cents: number): Promise<void> {
  const run = await transfer.options({ id: paymentId }).start("ada", target, cents);
  try {
    await run.result();
  } catch (error) {
    if (!(error instanceof RunFailed)) throw error;
    console.log(`refused: ${error.message}`);
  }
}

const connection = await app.serve();
for (const name of ["ada", "bob"]) await openAccount.of(name).call(100);
await pay("node-payment-1", "bob", 30);
await pay("node-payment-1", "bob", 30);
await pay("node-payment-2", "bob", 500);
await pay("node-payment-3", "eve", 10);
for (const name of ["ada", "bob"]) console.log(`${name} has ${(await accounts.read(name)).cents}`);
await connection.close();
