// The program of test_finish_cases.py, and the twin of python_finishes.py.

const { appendFileSync, existsSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { App } = require("raftoral");
const { sealing } = require("./sealing");

const OPTIONS = JSON.parse(process.argv[2]);
const app = new App(OPTIONS.queue, { lease: 1000 * OPTIONS.lease });

function act({ workflowId: id, name: what, number: attempt }) {
  appendFileSync("ledger", `${JSON.stringify({ id, what, attempt })}\n`);
  if (what === "retried" && attempt === 1) throw new Error("not yet");
  return what === "large" ? what.repeat(20_000) : what;
}

function trap() {
  if (existsSync("kill")) process.kill(process.pid, "SIGKILL");
  if (existsSync("bug")) throw new Error("a bug");
}

// Any word without a meaning is the name of a step. Returns what it has seen, in order.
app.function("script", async (ctx, words) => {
  const seen = [];
  const note = () => void seen.push("note");
  let hasTimer = true;
  ctx.onQuery("seen", () => seen);
  ctx.onUpdate("note", note);

  async function step(name) {
    seen.push((await ctx.step(name, act, { attempts: name === "once" ? 1 : 3, backoff: 10 })).slice(0, 10));
    ctx.logger.info(`${ctx.id} has seen ${seen.join(" ")}.`);
  }

  const meanings = {
    listen: () => void ctx.receive("note").then(note),
    alarm: () => void ctx.sleep("1s").then(note),
    timer: () => void ctx.race([(ctx) => ctx.sleep("1h"), (ctx) => ctx.until(() => !hasTimer)]),
    untimer() {
      hasTimer = false;
    },
    notes() {
      ctx.uuid();
      ctx.setProgress(seen.length);
    },
    sleep: () => ctx.sleep(1),
    wait: () => ctx.receive("go"),
    both: () => Promise.all([step("left"), step("right")]),
    replaying() {
      // The logger's lines also come with an immediate.
      if (!ctx.isReplaying) setImmediate(console.log, `${ctx.id} is live.`);
    },
    chatter() {
      for (let count = 0; count < 101; count++) ctx.logger.info(`${ctx.id} chatters.`);
    },
    trap,
    // Only in TypeScript.
    advice: () => seen.push(ctx.shouldContinueAsNew),
    async io() {
      await sleep(1);
      console.log(`${ctx.id} has slept.`);
    },
    async closure() {
      const read = async (attempt) => {
        act(attempt);
        while (existsSync(`hold-${attempt.number}`)) await sleep(20);
        return seen.length;
      };
      seen.push(await ctx.step("closure", read, { backoff: 10 }));
    },
  };
  for (const word of words.split(" ").filter(Boolean)) await (meanings[word] ?? step)(word);
  return seen.join(" ");
});

const { address, cache, slots, sealed } = OPTIONS;
app.serve(address, { cache, slots, codec: sealed ? sealing : undefined }).then(() => console.log("serving"));
