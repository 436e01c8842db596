// The types of values that have been stored.

/**
 * The classes that have both `toJSON` and a serializer, so that the compiler knows that they come back as they are:
 * `declare module "raftoral" { interface Serialized { Decimal: Decimal } }`.
 */
// biome-ignore lint/suspicious/noEmptyInterface: apps add its members
export interface Serialized {}

type Primitive = string | number | bigint | boolean | null | undefined;
type Json = Primitive | readonly Json[] | { readonly [key: string]: Json };
type Parts<T> = { [K in keyof T]: Stored<T[K]> };

// An array has its own case, because a mapped type would expand a recursive one without end.
/** A value as it comes back: what has `toJSON`, such as a `URL`, has become its JSON. Dates, bytes and all else keep their types. */
export type Stored<T> = T extends Primitive | Uint8Array | Date | Serialized[keyof Serialized]
  ? T
  : T extends { toJSON(): infer Form }
    ? Form extends { toJSON(): unknown }
      ? Form
      : Stored<Form>
    : T extends Json
      ? T
      : T extends readonly (infer Item)[]
        ? [Item[], "0"] extends [T, Exclude<"0", keyof T>]
          ? T extends unknown[]
            ? Stored<Item>[]
            : readonly Stored<Item>[]
          : Parts<T>
        : T extends Map<infer Key, infer Item>
          ? Map<Stored<Key>, Stored<Item>>
          : T extends Set<infer Item>
            ? Set<Stored<Item>>
            : [Extract<T[keyof T], (...args: never) => unknown>] extends [never]
              ? T extends object
                ? Parts<T>
                : T
              : T;

// While `A` is generic, the compiler ignores a branch that is `any`. So a generic wrapper around a function compiles.
// biome-ignore lint/suspicious/noExplicitAny: see above
type Demanded<A> = [Stored<A>] extends [A] ? never : any;

/** Makes a function fail to compile if it would not get its parameters `A` as it declares them, such as a `URL`. */
export type Carried<
  A extends unknown[],
  // The compiler's message shows it.
  Remedy = "JSON cannot carry the type of a parameter: declare it as Stored<T>, or give a schema or a serializer",
> = Record<Demanded<A>, Remedy>;
