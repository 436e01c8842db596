// The program of test_lazy.py, and the twin of python_lazy.py.

const { App } = require("raftoral");

async function main({ queue, call, address, timeout, starts, has_objects: hasObjects }) {
  const app = new App(queue);
  const double = app.function("double", (ctx, number) => ctx.step("double", () => 2 * number));
  if (hasObjects) app.object("Counter", () => ({})).method("touch", async () => {});
  const connection = await app[call](address, { lazy: true, timeout: 1000 * timeout });
  process.once("SIGTERM", connection.close);
  console.log("serving");
  if (!starts) return;
  try {
    console.log(`result ${await (await double.start(21)).result()}`);
  } catch (error) {
    console.log("error", error.code, error.message);
  }
  await connection.close();
}

main(JSON.parse(process.argv[2]));
