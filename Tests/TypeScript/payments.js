// Serves the functions of python_payments.py, with the options in its argument.

const { appendFileSync, existsSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { App } = require("raftoral");

const OPTIONS = JSON.parse(process.argv[2]);
const app = new App(OPTIONS.queue, { lease: 1000 * OPTIONS.lease });

app.function("pays", (ctx, { attempts = 1, timeout = 600, choice = "fail", emits, deaf }) => {
  const pay = async (attempt) => {
    const write = (what) => appendFileSync("ledger", `${JSON.stringify({ id: attempt.workflowId, what })}\n`);
    write("begins");
    if (emits) attempt.emit("paying");
    while (!existsSync("up")) {
      if (!deaf && attempt.signal.aborted) {
        write("aborted");
        return "half";
      }
      await sleep(50);
    }
    return "paid";
  };
  return ctx.step("pay", pay, { attempts, timeout: 1000 * timeout, onMaxAttempts: choice });
});

app.function("regular", async () => {}, { schedule: OPTIONS.every, overlap: "wait" });

const { address, namespace, timeout = 60 } = OPTIONS;
app.serve(address, { namespace, timeout: 1000 * timeout }).then(() => console.log("serving"));
