// The types of values that have been stored.

/** A value as it returns from JSON: a `Date` has become a string. */
export type Stored<T> = T extends Uint8Array
  ? Uint8Array
  : T extends { toJSON(): infer Converted }
    ? Converted
    : T extends bigint | symbol | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | ((...args: never[]) => unknown)
      ? never
      : T extends string | number | boolean
        ? T
        : T extends object
          ? { [K in keyof T]: Stored<T[K]> }
          : T;

/** Makes a function fail to compile if JSON cannot carry one of its parameters. */
export type Carried<A extends unknown[]> = A extends never ? never : unknown;
