// Uses each call of the client on the conformance functions of a queue.

const { deepStrictEqual: equal, rejects } = require("node:assert");

async function read(stream) {
  const chunks = [];
  for await (const chunk of stream) chunks.push(chunk);
  return chunks;
}

exports.drive = async (app, queue) => {
  const start = (name, options, ...args) =>
    app
      .remote(name, { queue })
      .options(options)
      .start(...args);
  const result = async (...call) => (await start(...call)).result();
  for (const _ of [1, 2]) equal(await result("partner", { id: queue }, 1), { got: 1 });
  equal(await result("partner", { id: queue, reuse: true, delay: 10, priority: 1, fairnessKey: "ada" }, "ü😀"), { got: "ü😀" });
  await rejects(result("partner", {}, "fail"), { name: "RunFailed", type: "Declined", message: "no", details: [{ code: 7 }] });
  await rejects(result("waiting", { timeout: "1s" }), { type: "TimedOut" });

  const collector = await start("collect", { signal: ["item", 2] }, [1], 3);
  await collector.signal("item", 3);
  equal(await collector.result(), [1, 2, 3]);
  await rejects(collector.signal("item", 4), { name: "CallError", code: "NOT_FOUND" });

  const counter = await start("counter", {});
  for (const _ of [1, 2]) equal(await counter.update("add", [2], { id: "once" }), 2);
  await rejects(counter.update("add", [-1]), /validator/);
  await rejects(counter.result({ signal: AbortSignal.timeout(10) }), { name: "TimeoutError" });
  await counter.cancel();
  await rejects(counter.result(), { type: "Cancelled" });

  const patient = await start("patient", { signal: ["word", "hello"] });
  equal(await patient.query("heard"), ["hello"]);
  await patient.terminate("enough");
  equal(await patient.status(), "terminated");

  const speaker = await start("speaks", {});
  const chunks = await read(speaker.stream());
  for (const [index, { cursor }] of chunks.entries())
    equal(await read(speaker.stream({ after: cursor })), chunks.slice(index + 1));
  return chunks.map((chunk) => chunk.value ?? chunk.kind);
};
