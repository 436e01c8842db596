// Which runs stall for a failure that nothing awaits. Their workflow tasks share each iteration of the event loop.

const { App, Failed } = require("raftoral");
const { OneRun } = require("./one_run");

const charge = (ctx) => ctx.step("charge", () => {});
const BODIES = {
  forgotten: (ctx) => void charge(ctx),
  caught: (ctx) => void charge(ctx).catch(() => {}),
  branch: (ctx) => void charge(ctx).catch(() => Promise.reject(new Failed("declined"))),
  raced: (ctx) => Promise.race([charge(ctx), ctx.receive("go")]).catch(() => {}),
  saga: (ctx) => ctx.saga(async (ctx) => void charge(ctx)).then(() => ctx.receive("go")),
  async later(ctx) {
    const early = charge(ctx);
    await ctx.receive("go");
    await early.catch(() => {});
  },
};

async function stalls(body) {
  const [app, run] = [new App("queue"), new OneRun()];
  app.function("main", async (ctx) => ctx.onQuery("seen", () => null) ?? body(ctx));
  run.deploy(app);
  await run.task();
  run.add("activityTaskFailed", { scheduledEventId: run.openSteps()[0].id });
  if ((await run.task()).stall) return true;
  return !run.isClosed() && Boolean((await (run.signal("go") ?? run.task())).stall);
}

const names = Object.keys(BODIES);
Promise.all(names.map((name) => stalls(BODIES[name]))).then((all) =>
  console.log(JSON.stringify(names.filter((_, at) => all[at]))),
);
