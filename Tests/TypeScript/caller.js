// As python_caller.py.

const { randomBytes } = require("node:crypto");
const { createInterface } = require("node:readline");
const { App, CallError, IdInUse, UsageError } = require("raftoral");
const { sealing } = require("./sealing");

const salted = {
  ...sealing,
  encode: async (payloads) =>
    (await sealing.encode(payloads)).map(({ metadata, data }) => ({ metadata: { ...metadata, salt: randomBytes(8) }, data })),
};

async function act(fn, { action, id, options, after, sizes, arguments: args = [], message = [] }) {
  const handle = fn.handle(id);
  if (action === "start") return (await fn.options({ id, ...options }).start(...args)).id;
  if (action === "start unnamed") return (await fn.start()).id;
  if (action === "update") return handle.update("add");
  const [name, value, messageId] = message;
  if (action === "signal once") return handle.signal(name, value, { id: messageId ?? undefined });
  if (action === "update once") return handle.update(name, [value], { id: messageId ?? undefined });
  if (action === "stream") {
    const chunks = [];
    for await (const chunk of handle.stream({ after })) chunks.push(chunk);
    return chunks;
  }
  if (action === "signal") await Promise.all(sizes.map((size) => handle.signal("go", "x".repeat(size))));
  else return handle[action]?.();
}

function declare(app, { id, name, queue, method, remote, schedule }) {
  if (remote) return method ? app.remoteObject("Wallet", { queue }).remoteMethod(method).of(id) : app.remote(name, { queue });
  if (!method) return app.function(name, async () => {}, schedule && { schedule, overlap: "wait" });
  const wallets = app.object("Wallet", () => []);
  return wallets.method(method, async () => {}).of(id);
}

async function obey(order) {
  const app = new App(order.queue, order.app);
  const fn = declare(app, order);
  const { timeout = 60, tls_ca: tlsCa, tls_server_name: tlsServerName, token } = order.connection ?? {};
  const options = { timeout: timeout * 1_000, tlsCa, tlsServerName, token, transport: order.library ? "node:http2" : "builtin" };
  Object.assign(options, { codec: order.sealed ? salted : undefined, store: order.store });
  let connection;
  try {
    connection = await app[order.action === "serve" ? "serve" : "connect"](order.address, options);
    if (order.disposed) await connection[Symbol.asyncDispose]();
    return await act(fn, order);
  } catch (error) {
    if (error instanceof IdInUse) return `IdInUse ${error.id}: ${error.message}`;
    if (error instanceof CallError || error instanceof UsageError) return error.message;
    throw error;
  } finally {
    await connection?.close();
  }
}

createInterface({ input: process.stdin }).on("line", async (line) =>
  console.log(JSON.stringify((await obey(JSON.parse(line))) ?? null)),
);
