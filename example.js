"use strict";
// The examples of docs/functions/large-values.md.
Object.defineProperty(exports, "__esModule", { value: true });
exports.httpStore = exports.main = void 0;
const raftoral_1 = require("raftoral");
const app = new raftoral_1.App("scans");
const archive = app.function("archive", (ctx, pages) => ctx.step("scan", () => Buffer.alloc(pages * 1000000)));
async function main(store) {
    const connection = await app.serve(undefined, { store }); // "/mnt/values"
    const run = await archive.start(3);
    console.log((await run.result()).length);
    await connection.close();
}
exports.main = main;
const httpStore = (url) => ({
    async put(name, data) {
        const response = await fetch(`${url}/${name}`, { method: "PUT", body: new Uint8Array(data) });
        if (!response.ok)
            throw new Error(`status ${response.status}`);
    },
    async get(name) {
        const response = await fetch(`${url}/${name}`);
        if (response.status === 404)
            return undefined;
        if (!response.ok)
            throw new Error(`status ${response.status}`);
        return new Uint8Array(await response.arrayBuffer());
    },
});
exports.httpStore = httpStore;
