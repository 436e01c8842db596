// Imports the days in its arguments, and shows the progress. With the same days, it joins the import that exists.

import { setTimeout as sleep } from "node:timers/promises";
import { app, importDays, store } from "./etl";

async function main(days: string[]): Promise<void> {
  const connection = await app.connect(undefined, { store });
  const run = await importDays.options({ id: `import-${days.join("+")}` }).start(days);
  while ((await run.status()) === "running") {
    console.log("Progress:", (await run.progress()) ?? "starting");
    await sleep(1_000);
  }
  console.log(`Imported ${await run.result()} cents of revenue.`);
  await connection.close();
}

main(process.argv.slice(2));
