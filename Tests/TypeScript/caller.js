// As python_caller.py.

const { createInterface } = require("node:readline");
const { App, CallError, UsageError } = require("raftoral");

async function act(fn, { action, id, options, after, sizes }) {
  const handle = fn.handle(id);
  if (action === "start") return (await fn.options({ id, ...options }).start()).id;
  if (action === "start unnamed") return (await fn.start()).id;
  if (action === "update") return handle.update("add");
  if (action === "stream") {
    const chunks = [];
    for await (const chunk of handle.stream({ after })) chunks.push(chunk);
    return chunks;
  }
  if (action === "signal") await Promise.all(sizes.map((size) => handle.signal("go", "x".repeat(size))));
  else return handle[action]?.();
}

async function obey(order) {
  const app = new App(order.queue, order.app);
  const fn = app.function(order.name, async () => {}, { schedule: order.schedule });
  const { timeout = 60, tls_ca: tlsCa, tls_server_name: tlsServerName, token } = order.connection ?? {};
  const options = { timeout: timeout * 1_000, tlsCa, tlsServerName, token, transport: order.library ? "node:http2" : "builtin" };
  let connection;
  try {
    connection = await app[order.action === "serve" ? "serve" : "connect"](order.address, options);
    if (order.disposed) await connection[Symbol.asyncDispose]();
    return await act(order.remote ? app.remote(order.name, { queue: order.queue }) : fn, order);
  } catch (error) {
    if (error instanceof CallError || error instanceof UsageError) return error.message;
    throw error;
  } finally {
    await connection?.close();
  }
}

createInterface({ input: process.stdin }).on("line", async (line) =>
  console.log(JSON.stringify((await obey(JSON.parse(line))) ?? null)),
);
