// Lets `await using` close a connection.

export function disposable<T extends { close(): Promise<void> }>(resource: T): T & { [Symbol.asyncDispose](): Promise<void> } {
  // The first releases of Node.js 20 lack the symbol. Bundlers then use the registered one.
  const key: typeof Symbol.asyncDispose = Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose");
  return Object.assign(resource, { [key]: () => resource.close() });
}
