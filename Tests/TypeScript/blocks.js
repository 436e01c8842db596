// Random trees of sagas and races give the same ledger through limiters that swap async contexts as through others, or stall.
// Usage: blocks.js '{"first": 0, "count": 1}'. It prints its counts and the faults. With the option "released", the folder of
// an older SDK, it instead checks that runs of that SDK give the same ledger if today's takes them over.

const { App, Cancelled, Failed } = require("raftoral");
const { Dice } = require("./dice");
const { limiter } = require("./limiter");
const { OneRun } = require("./one_run");

const TASK_COUNT_MAX = 500;
/** The ways to write one tree, each with the stall that it may have. */
const STALLS = { binding: /^$/, swapping: /outer context/, forgetful: /outer context/, unchecked: /has lost its race/ };

function newNode(dice, depth) {
  const kind = depth ? dice.pick(["saga", "failing", "failing", "race", "race", "all", "finally"]) : "step";
  const [name, isLimited, forgets] = [`n${dice.count}`, dice.below(4) < (depth ? 1 : 3), !dice.below(8)];
  return { kind, name, isLimited, forgets, parts: depth ? dice.several(3, () => newNode(dice, dice.below(depth))) : [] };
}

/** `notes` gets the races around each step, and the clean-ups that are due. */
async function program(root, nodes, style, notes) {
  const limiters = [0, 1, 2, 3].map(() => limiter(style !== "swapping"));
  const within = (place, own, more) => ({ ...place, ctx: own, outer: place.ctx, ...more });
  const all = (parts, place) => Promise.all(parts.map((part) => visit(part, place)));
  const calls = {
    step({ name, forgets }, { ctx, outer, undo, races }) {
      notes.races.set(name, races);
      return (forgets && style === "forgetful" ? outer : ctx).step(name, () => {}, { undo });
    },
    all: ({ parts }, place) => all(parts, place),
    saga: ({ kind, name, parts }, place) =>
      place.ctx
        .saga(async (own) => {
          own.undo(name, () => {});
          const work = all(parts, within(place, own, { undo() {} }));
          await (kind === "saga" ? work : Promise.race([work, within(place, own).ctx.sleep("1h")]));
          if (kind === "failing") throw new Failed("sold out");
        })
        .catch((error) => error instanceof Failed || Promise.reject(error)),
    failing: (node, place) => calls.saga(node, place),
    race: ({ name, parts }, place) =>
      place.ctx.race([
        (own) => all(parts, within(place, own, { races: [...place.races, name] })),
        async (own) => {
          await within(place, own).ctx.sleep("1h");
          notes.lost.add(name);
        },
      ]),
    finally: ({ name, parts }, place) =>
      all(parts, place).finally(() => {
        notes.due.add(name);
        const release = (ctx) => ctx.step(name, () => {});
        return place.ctx.cleanUp(release);
      }),
  };
  function visit(node, place) {
    if (!node.isLimited) return calls[node.kind](node, place);
    // Work that holds a slot would wait for itself at the same limiter.
    return limiters[place.level](() => {
      if (style !== "unchecked") place.ctx.throwIfCancelled();
      return calls[node.kind](node, { ...place, level: place.level + 1 });
    });
  }
  root.onQuery("seen", () => null);
  await all(nodes, { ctx: root, outer: root, level: 0, races: [] }).catch((error) => {
    if (!(error instanceof Cancelled)) throw error;
    notes.wrong.push("the function was cancelled");
  });
}

/** `sdks` has the folders of releases, and `undefined` for today's SDK. The first begins the run, and the last ends it. */
async function play(seed, nodes, style, sdks = [undefined], options = {}) {
  const [dice, run, ledger] = [new Dice(`events ${seed}`), new OneRun(), []];
  const notes = { races: new Map(), lost: new Set(), due: new Set(), wrong: [] };
  let deployCount = 0;
  for (let count = 0; count < TASK_COUNT_MAX; count++) {
    if (!count || !dice.below(10)) {
      const sdk = sdks[Math.min(deployCount++, sdks.length - 1)];
      const app = new (sdk ? require(sdk).App : App)("queue", options);
      app.function("main", (ctx) => program(ctx, nodes, style, notes));
      run.deploy(app, { findsMistakes: true }, sdk);
    }
    const known = run.events.length;
    const { stall } = await run.task();
    if (stall) return { ledger, stall, wrong: STALLS[style].test(stall.message) ? notes.wrong : [stall.message] };
    const added = (kind) => run.all(kind).filter(({ id }) => id > known);
    for (const { name } of added("activityTaskScheduled").map((event) => event.activityType)) {
      ledger.push(name);
      if (notes.races.get(name)?.some((race) => notes.lost.has(race))) notes.wrong.push(`${name} began after its deadline`);
    }
    for (const event of added("activityTaskCancelRequested")) ledger.push(`cancel ${event.scheduledEventId}`);
    if (run.isClosed()) {
      const skipped = [...notes.due].filter((name) => !ledger.includes(name));
      return { ledger, wrong: [...notes.wrong, ...skipped.map((name) => `${name} did not clean up`)] };
    }
    const next = dice.pick([...run.openSteps(), ...run.openTimers()]);
    if (next.timerId) run.add("timerFired", { startedEventId: next.id });
    else run.complete(next, null);
  }
  return { ledger, wrong: ["it does not end"] };
}

async function checkRelease(seed, nodes, released, report) {
  for (const strict of [true, false]) {
    for (const style of Object.keys(STALLS)) {
      const alone = await play(seed, nodes, style, [released], { strict });
      const mixed = await play(seed, nodes, style, [released, undefined], { strict });
      if (`${alone.ledger} ${!alone.stall}` !== `${mixed.ledger} ${!mixed.stall}`) report.faults.push({ seed, style, strict });
      if (!mixed.stall) report.ended[style] = (report.ended[style] ?? 0) + 1;
    }
  }
}

async function main({ first, count, released }) {
  const report = { ended: {}, stalled: {}, faults: [] };
  for (let seed = first; seed < first + count; seed++) {
    const dice = new Dice(seed);
    const nodes = [newNode(dice, 1 + dice.below(3)), ...dice.several(2, () => newNode(dice, dice.below(3)))];
    if (released) {
      await checkRelease(seed, nodes, released, report);
      continue;
    }
    let right;
    for (const style of Object.keys(STALLS)) {
      const { ledger, stall, wrong } = await play(seed, nodes, style);
      right ??= ledger;
      // Without the checks, a failing saga begins its queued steps, and undoes them.
      if (style !== "unchecked" && String(ledger) !== String(stall ? right.slice(0, ledger.length) : right))
        wrong.push(`the ledger is ${ledger}, and not ${right}`);
      if (wrong.length) report.faults.push({ seed, style, wrong });
      const counts = stall ? report.stalled : report.ended;
      counts[style] = (counts[style] ?? 0) + 1;
    }
  }
  console.log(JSON.stringify(report));
}

main(JSON.parse(process.argv[2]));
