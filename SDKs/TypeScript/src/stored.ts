// The types of values that have been stored.

type Primitive = string | number | boolean | null | undefined;
type Json = Primitive | readonly Json[] | { readonly [key: string]: Json };
type Refused = symbol | RegExp | { readonly [Symbol.toStringTag]: string } | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>;

// An array has its own case, because a mapped type would expand a recursive one without end.
type Converted<T, Lost> = T extends Primitive | Uint8Array
  ? T
  : T extends { toJSON(): infer Form }
    ? Form extends { toJSON(): unknown }
      ? Form
      : Converted<Form, Lost>
    : T extends bigint | Json
      ? T
      : T extends Refused | ((...args: never[]) => unknown)
        ? Lost
        : T extends readonly (infer Item)[]
          ? Item[] extends T
            ? "0" extends keyof T
              ? { [K in keyof T]: Converted<T[K], Lost> }
              : T extends unknown[]
                ? Converted<Item, Lost>[]
                : readonly Converted<Item, Lost>[]
            : { [K in keyof T]: Converted<T[K], Lost> }
          : T extends object
            ? { [K in keyof T]: Converted<T[K], Lost> }
            : T;

/** A value as it comes back: a `Date` has become a string. Bytes and bigints keep their types. */
export type Stored<T> = Converted<T, never>;

// While `A` is generic, the compiler ignores a branch that is `any`. So a generic wrapper around a function compiles.
// biome-ignore lint/suspicious/noExplicitAny: see above
type Demanded<A> = [Converted<A, "lost">] extends [A] ? never : any;

/** Makes a function fail to compile if it would not get its parameters `A` as it declares them, such as a `Date` or a `Map`. */
export type Carried<
  A extends unknown[],
  // The compiler's message shows it.
  Remedy = "JSON cannot carry the type of a parameter: declare it as Stored<T>, or give a schema",
> = Record<Demanded<A>, Remedy>;
