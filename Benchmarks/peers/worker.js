// A client and a worker of Temporal's or Restate's TypeScript SDK. sdk_workers.py describes the arguments and the output.
const { load } = require("./load.js");

const [mode, address, ...numbers] = process.argv.slice(2);
const [steps, atOnce, seconds] = numbers.map(Number);
const WARM_UP_SECONDS = 5;

/** @typedef {(id: string) => Promise<unknown>} Run */

/** @returns {Promise<Run>} */
async function connectToTemporal() {
  const { Worker, NativeConnection, Runtime, DefaultLogger } = require("@temporalio/worker");
  const { Client, Connection } = require("@temporalio/client");
  Runtime.install({ logger: new DefaultLogger("ERROR") });
  const isTuned = ["tuned", "local"].includes(mode);
  const isEager = isTuned || mode === "eager";
  const taskQueue = "steps";
  const connection = await NativeConnection.connect({ address, grpcCompression: { codec: mode === "default" ? "gzip" : "none" } });
  const tuning = { maxConcurrentWorkflowTaskExecutions: 200, maxConcurrentWorkflowTaskPolls: 32, maxConcurrentActivityTaskPolls: 32 };
  const activities = { next: async (/** @type {number} */ number) => number + 1 };
  const workflowsPath = `${__dirname}/workflows.js`;
  const worker = await Worker.create({ connection, taskQueue, workflowsPath, activities, ...(isTuned && tuning) });
  worker.run();
  const client = new Client({ connection: isEager ? connection : await Connection.connect({ address }) });
  const args = [steps, mode === "local"];
  return (workflowId) => client.workflow.execute("count", { workflowId, taskQueue, args, requestEagerStart: isEager });
}

/** @type {(url: string, body: unknown) => Promise<unknown>} */
function post(url, body) {
  const options = { method: "POST", headers: { "content-type": "application/json" } };
  return new Promise((resolve, reject) => {
    const read = (/** @type {unknown} */ answer) => resolve(require("stream/consumers").json(answer));
    require("http").request(url, options, read).on("error", reject).end(JSON.stringify(body));
  });
}

/** @returns {Promise<Run>} */
async function connectToRestate() {
  const restate = require("@restatedev/restate-sdk");
  /** @type {(context: {run: (step: () => number) => Promise<number>}, count: number) => Promise<number>} */
  const run = async (context, count) => {
    let number = 0;
    for (let step = 0; step < count; step++) number = await context.run(() => number + 1);
    return number;
  };
  const services = [restate.workflow({ name: "Counter", handlers: { run } })];
  require("http2").createServer(restate.createEndpointHandler({ services })).listen(9080, "127.0.0.1");
  await post("http://127.0.0.1:9070/deployments", { uri: "http://127.0.0.1:9080", force: true });
  // The ingress learns of the deployment a moment later.
  await new Promise((resolve) => setTimeout(resolve, 1000));
  return (id) => post(`http://${address}/Counter/${id}/run`, steps);
}

async function main() {
  const run = await (mode === "restate" ? connectToRestate() : connectToTemporal());
  await load(run, steps, atOnce, Math.min(WARM_UP_SECONDS, seconds));
  console.log("begin");
  console.log("end", await load(run, steps, atOnce, seconds));
  process.exit(0);
}

main();
