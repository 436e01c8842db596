import { NativeConnection, Worker } from "@temporalio/worker";
import type { Activities } from "./workflows";

const activities: Activities = {
  compose: async (name) => `Hello from TypeScript, ${name}!`,
};

async function main(): Promise<void> {
  const connection = await NativeConnection.connect({ address: "127.0.0.1:7233" });
  const workflowsPath = require.resolve("./workflows.ts");
  const worker = await Worker.create({ connection, taskQueue: "typescript", workflowsPath, activities });
  console.log("The worker is running. Press Ctrl+C to stop it.");
  await worker.run();
  await connection.close();
}

void main();
