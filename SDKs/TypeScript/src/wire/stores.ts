// Where large values are kept: a folder, or the user's own store.

import { statSync } from "node:fs";
import { mkdir, open, readFile, rm, stat } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { UsageError } from "../errors";
import type { Store } from "../options";
import { OBJECT_BYTE_COUNT_MAX } from "./references";

async function sync(folder: string): Promise<void> {
  // Windows cannot sync a folder.
  if (process.platform === "win32") return;
  const handle = await open(folder, "r");
  await handle.sync().finally(() => handle.close());
}

function ignoring(code: string): (error: { code?: string }) => undefined {
  return (error) => {
    if (error.code !== code) throw error;
    return undefined;
  };
}

class Folder implements Store {
  constructor(private readonly root: string) {
    // To create it would hide a volume that is not mounted.
    if (!statSync(root, { throwIfNoEntry: false })?.isDirectory()) {
      throw new UsageError(`the store ${root} is not a folder: create or mount it`);
    }
  }

  async put(name: string, data: Uint8Array): Promise<void> {
    const path = join(this.root, name);
    await mkdir(dirname(path)).catch(ignoring("EEXIST"));
    const file = await open(path, "wx");
    try {
      await file.writeFile(data);
      await file.sync();
      await sync(dirname(path));
      await sync(this.root);
    } catch (error) {
      await rm(path);
      throw error;
    } finally {
      await file.close();
    }
  }

  async get(name: string): Promise<Uint8Array | undefined> {
    const path = join(this.root, name);
    const file = await stat(path).catch(ignoring("ENOENT"));
    // Neither such a file nor an empty one fits any reference.
    return file && (file.size > OBJECT_BYTE_COUNT_MAX ? Buffer.of() : readFile(path));
  }
}

export function openStore(given?: string | Store): Store | undefined {
  if (given === undefined) return undefined;
  if (typeof given === "string" && given && !given.includes("://")) return new Folder(resolve(given));
  if (typeof given === "object" && typeof given?.put === "function" && typeof given.get === "function") return given;
  throw new UsageError("the option `store` is not valid: give the path of a folder, or an object with the methods put and get");
}
