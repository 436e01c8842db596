// Serves the functions of the conformance cases, with the options in its argument. Tests/Python/functions has the cases.

const { replay } = require("raftoral/testing");
const { app, OPTIONS } = require("./cases_of_worker");
const { sealing } = require("./sealing");

async function serve({ address, cache, namespace, queues, slots, grace = 20, timeout = 60, ...more }) {
  const connection = await app.serve(address, {
    ...{ cache, namespace, queues, slots, grace: 1000 * grace, timeout: 1000 * timeout },
    ...{ tlsCa: more.tls_ca, tlsCert: more.tls_cert, tlsKey: more.tls_key, tokenFile: more.token_file },
    ...(more.store && { store: more.store }),
    ...(more.only && { only: more.only }),
    ...(more.cache_bytes && { cacheBytes: more.cache_bytes }),
    codec: more.sealed ? sealing : undefined,
    transport: more.library ? "node:http2" : "builtin",
  });
  process.once("SIGTERM", connection.close);
  console.log("serving");
}

if (OPTIONS.replay) replay(app, OPTIONS.replay).then(console.log);
else serve(OPTIONS);
