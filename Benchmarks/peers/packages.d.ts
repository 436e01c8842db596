// The SDKs and the types of Node.js are not installed when `make check` runs.
declare module "*";
declare const process: { argv: string[]; stdin: unknown; exit(code: number): never };
declare const __dirname: string;
