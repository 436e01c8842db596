// The examples of docs/functions/large-values.md.

import { App, type Store } from "raftoral";

const app = new App("scans");

const archive = app.function("archive", (ctx, pages: number) => ctx.step("scan", () => Buffer.alloc(pages * 1_000_000)));

export async function main(store: string | Store): Promise<void> {
  const connection = await app.serve(undefined, { store }); // "/mnt/values"
  const run = await archive.start(3);
  console.log((await run.result()).length);
  await connection.close();
}

export const httpStore = (url: string): Store => ({
  async put(name, data) {
    const response = await fetch(`${url}/${name}`, { method: "PUT", body: new Uint8Array(data) });
    if (!response.ok) throw new Error(`status ${response.status}`);
  },
  async get(name) {
    const response = await fetch(`${url}/${name}`);
    if (response.status === 404) return undefined;
    if (!response.ok) throw new Error(`status ${response.status}`);
    return new Uint8Array(await response.arrayBuffer());
  },
});
