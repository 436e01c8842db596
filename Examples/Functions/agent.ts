// An agent that streams a draft to a browser, waits for approval, and then calls the Python function of order.py.
// Start `raftoral dev` and `python -c "import order; order.app.run()"`. Compile this file, and run it in this folder with a port.

import { readFile } from "node:fs/promises";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { App, signal } from "raftoral";

const app = new App("node-agent");
const approval = signal("approval");
const buy = app.remote<[item: string], string>("buy", { queue: "orders" });

/** Stands in for a language model. */
async function* model(question: string, signal: AbortSignal): AsyncGenerator<string> {
  for (const word of `You have asked: ${question}`.split(" ")) yield await sleep(100, `${word} `, { signal });
}

const answer = app.function("answer", async (ctx, question: string) => {
  const draft = await ctx.step("write", async ({ emit, signal }) => {
    let text = "";
    for await (const token of model(question, signal)) {
      emit(token);
      text += token;
    }
    return text;
  });
  await ctx.receive(approval, { timeout: "3d" });
  return `${draft}We have ${await ctx.child(buy, "a manual")}.`;
});

async function respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { pathname, searchParams } = new URL(request.url ?? "", "http://localhost");
  const run = answer.handle(searchParams.get("id") ?? "");
  if (request.method === "POST" && pathname === "/ask") {
    await answer.options({ id: run.id }).start(searchParams.get("question") ?? "");
  } else if (request.method === "POST" && pathname === "/approve") {
    await run.signal(approval, undefined, { id: "approval" });
    response.setHeader("content-type", "application/json").write(JSON.stringify(await run.result()));
  } else if (pathname === "/stream") {
    const closed = new AbortController();
    response.setHeader("content-type", "text/event-stream").on("close", () => closed.abort());
    // A browser that reconnects sends the last id that it has.
    for await (const chunk of run.stream({ after: request.headers["last-event-id"]?.toString(), signal: closed.signal })) {
      response.write(`id: ${chunk.cursor}\nevent: ${chunk.kind}\ndata: ${JSON.stringify(chunk.value)}\n\n`);
    }
  } else {
    response.setHeader("content-type", "text/html").write(await readFile("agent.html"));
  }
  response.end();
}

const server = createServer((request, response) => respond(request, response).catch((error) => response.destroy(error)));
app.serve().then(() => server.listen(Number(process.argv[2] ?? 8000), "127.0.0.1"));
