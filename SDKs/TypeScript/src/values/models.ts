// How the states of one class of objects are read and written. Missing fields get defaults, and unknown ones are kept.

import { isDeepStrictEqual } from "node:util";
import { ignore, Unfit, Unstorable, UsageError } from "../errors";
import type { Schema, Validation } from "../options";
import { NOTES_KEY } from "../wire/names";
import type { Payload } from "../wire/schema";
import { type Default, Defaults, defaultAt } from "./defaults";
import { assigned, type Entries, fieldOf, isCollection, isRecord, type Path, pathText, valueAt } from "./paths";
import { filled, type Gap, gapsOf } from "./pins";
import { issueText, notesOf, type Rules, withNotes } from "./rules";

export interface Loaded {
  value: unknown;
  /** What it was read from. Its notes go into what is written. */
  source?: Payload;
  /** Where defaults and the schema have added or dropped fields. Paths begin with "value". */
  gaps: Gap[];
  /** The unknown fields that are set. Without a schema, they remain in the value. */
  unknown: UnknownFields[];
  /** The defaults that the other unknown fields hold. */
  unset: Default[];
}

/** `moved` has those whose value the schema has given to another field. */
type UnknownFields = Pick<Gap, "path" | "input" | "dropped"> & { moved?: string[] };

function missingPaths(value: unknown, defaults: unknown, path: Path = [], found: Path[] = []): Path[] {
  if (!isRecord(value) || !isRecord(defaults)) return found;
  for (const key of Object.keys(defaults)) {
    if (fieldOf(value, key) === undefined) found.push([...path, key]);
    else if (typeof defaults[key] === "object") missingPaths(value[key], defaults[key], [...path, key], found);
  }
  return found;
}

/** Without a schema, only these tell a later reader a renamed field from an optional one. */
function declaredPaths(value: unknown, defaults: unknown, path: Path = [], found: Path[] = []): Path[] {
  if (!isRecord(value) || !isRecord(defaults)) return found;
  const hasOthers = Object.keys(value).some((key) => !Object.hasOwn(defaults, key));
  for (const key of Object.keys(defaults)) {
    if (hasOthers) found.push([...path, key]);
    if (typeof defaults[key] === "object") declaredPaths(value[key], defaults[key], [...path, key], found);
  }
  return found;
}

/** The stored fields that have lost their defaults. */
function retiredKeys(
  { path: [, ...path], input }: Pick<Gap, "path" | "input">,
  defaults: unknown,
  declared: Path[] = [],
): string[] {
  const listed = declared.filter((one) => isDeepStrictEqual(one.slice(0, -1), path)).map((one) => one.at(-1));
  const known = valueAt(defaults, path);
  return Object.keys(input).filter((key) => fieldOf(known, key) === undefined && (!listed.length || listed.includes(key)));
}

/** The fields that only the initial state of other code has. A record that begins empty counts as a dictionary. */
function unknownFields(input: unknown, defaults: unknown, declared?: Path[], path: Path = ["value"]): UnknownFields[] {
  const known = valueAt({ value: defaults }, path);
  if (!isRecord(input) || !isRecord(known) || !Object.keys(known).length) return [];
  const inner = Object.keys(known).flatMap((key) => unknownFields(fieldOf(input, key), defaults, declared, [...path, key]));
  return [{ path, input, dropped: retiredKeys({ path, input }, defaults, declared) }, ...inner];
}

/** The first path at which two values differ. `mayLack` excuses a field that only one of them has. */
export function difference(one: unknown, other: unknown, mayLack: (key: string) => boolean): Path | undefined {
  if (Object.is(one, other)) return undefined;
  if (isCollection(one) && isCollection(other) && one.constructor === other.constructor)
    return difference([...one], [...other], mayLack);
  const areLists = Array.isArray(one) && Array.isArray(other) && one.length === other.length;
  if (!areLists && !(isRecord(one) && isRecord(other))) return isDeepStrictEqual(one, other) ? undefined : [];
  for (const key of areLists ? one.keys() : Object.keys({ ...(one as Entries), ...(other as Entries) })) {
    const [left, right] = [fieldOf(one, key), fieldOf(other, key)];
    if (typeof key === "string" && (left === undefined || right === undefined) && mayLack(key)) continue;
    const path = difference(left, right, mayLack);
    if (path) return [key, ...path];
  }
  return undefined;
}

/** Unset fields follow from the data and the code, so their notes do not count. */
export function isSame(one: Payload, other: Payload): boolean {
  const isEqual = (key: string): boolean => String(one.metadata[key]) === String(other.metadata[key]);
  const rest = (payload: Payload): string => JSON.stringify({ ...notesOf(payload), unset: undefined });
  return one.data.equals(other.data) && isEqual("encoding") && (isEqual(NOTES_KEY) || rest(one) === rest(other));
}

export function droppedNames({ gaps }: Loaded): string[] {
  return [...new Set(gaps.flatMap((gap) => gap.dropped))];
}

/** The paths of the fields that the code does not know. The items of an array share one. */
export function unknownPaths({ unknown }: Loaded, skipsMoved = false): string[] {
  const paths = unknown.flatMap(({ path, dropped, moved }) => {
    const shared = path.slice(1).map((step) => (typeof step === "number" ? "*" : step));
    return dropped.filter((key) => !(skipsMoved && moved?.includes(key))).map((key) => pathText([...shared, key]));
  });
  return [...new Set(paths)];
}

/** Puts back what the schema has dropped. There it follows its object through copies, and moves within arrays. */
export function withUnknown({ value, gaps }: Loaded): unknown {
  let box: Entries = { value };
  for (const gap of gaps) for (const key of gap.dropped) if (key !== "__proto__") box = filled(box, gap, key, gap.input[key]);
  return box.value;
}

function objectsIn(value: unknown): Set<unknown> {
  const found = new Set([value]);
  for (const one of found) {
    const parts = isCollection(one) || Array.isArray(one) ? one : isRecord(one) ? Object.values(one) : [];
    for (const part of parts) if (typeof part === "object") found.add(part);
  }
  return found;
}

/** Returns what finds an unknown field whose object has been replaced without it. It may or may not belong to the new one. */
export function watchUnknown({ value, unknown }: Loaded): ((changed: unknown) => Path | undefined) | undefined {
  const lists = new Map<unknown, unknown[]>();
  const owners = unknown.flatMap((gap) => (gap.dropped.length ? { ...gap, owner: valueAt({ value }, gap.path, lists) } : []));
  if (!owners.length) return undefined;
  const before = objectsIn(value);
  return (changed) => {
    const after = objectsIn(changed);
    lists.clear();
    for (const { path, dropped, owner } of owners) {
      const successor = valueAt({ value: changed }, path, lists);
      if (after.has(owner) || !isRecord(successor) || before.has(successor)) continue;
      const lost = dropped.find((key) => !Object.hasOwn(successor, key));
      if (lost !== undefined) return [...path.slice(1), lost];
    }
    return undefined;
  };
}

export class Model {
  readonly what = `the state of ${this.name}`;
  private sample?: Payload;

  constructor(
    readonly name: string,
    private readonly rules: Rules,
    private readonly initial?: () => unknown,
    readonly schema?: Schema<unknown>,
    private readonly isRemote = false,
    private readonly constants = new Defaults((value) => this.completed(value)),
  ) {}

  /** The model as a run with these rules sees it. */
  under(rules: Rules): Model {
    return rules.keepsTypes === this.rules.keepsTypes && rules.hasExactIntegers === this.rules.hasExactIntegers
      ? this
      : new Model(this.name, rules.withNotes(true), this.initial, this.schema, this.isRemote, this.constants);
  }

  /** TypeScript has written the state of an own class, and notes each bigint. Other long integers are numbers of earlier releases. */
  take(stored: Payload): unknown {
    return this.rules.take(stored, this.isRemote && this.rules.hasExactIntegers);
  }

  put(value: unknown): Payload {
    return this.rules.pack([value], this.what).payloads[0];
  }

  /** A copy, because `initial` may return the same object each time. */
  private defaults(): unknown {
    return this.take(this.put(this.initial?.()));
  }

  private validate(value: unknown): Validation<unknown> {
    const result = this.schema?.["~standard"].validate(value) ?? { value };
    if (!("then" in result)) return result;
    result.then(ignore, ignore);
    throw new UsageError(`the schema of ${this.name} is asynchronous: move that check into a step`);
  }

  private completed(value: unknown): unknown {
    const defaults = this.defaults();
    for (const path of missingPaths(value, defaults)) assigned(value as Entries, path, valueAt(defaults, path));
    const result = this.validate(value);
    return result.issues ? undefined : result.value;
  }

  /** Throws `Unstorable`. */
  scan(value: unknown, packed = this.put(value)): ReturnType<Defaults["scan"]> {
    return this.constants.scan(value, () => this.take(packed));
  }

  /** Without a payload it makes a new state. Throws `Unfit`. */
  read(stored?: Payload): Loaded {
    if (!stored && !this.initial) return { value: undefined, gaps: [], unknown: [], unset: [] };
    const defaults = this.defaults();
    const given = stored ? this.take(stored) : defaults;
    let missing = missingPaths(given, defaults);
    const { declared, removed = [], unset: noted } = notesOf(stored);
    const unset = new Set<Default>();
    const setKeys = ({ path, input }: Pick<Gap, "path" | "input">, keys: string[]): string[] =>
      keys.filter((key) => {
        const held = defaultAt(noted, [...path.slice(1), key], input[key]);
        return !(held && unset.add(held));
      });
    const kept = this.schema ? [] : unknownFields(given, defaults, declared);
    const unknown: UnknownFields[] = kept.map((one) => ({ ...one, dropped: setKeys(one, one.dropped) }));
    if (!missing.length && !this.schema) return { value: given, source: stored, gaps: [], unknown, unset: [...unset] };
    if (stored && missing.length) {
      // A schema that derives a field from an older one must not find the default in its place.
      const tried = this.validate(this.take(stored));
      const isDerived = (path: Path): boolean => !tried.issues && valueAt(tried.value, path) !== undefined;
      missing = missing.filter((path) => !isDerived(path) && !removed.some((one) => isDeepStrictEqual(one, path)));
      for (const path of missing) assigned(given as Entries, path, valueAt(defaults, path));
    }
    const result = this.validate(given);
    if (result.issues) throw new Unfit(`${this.what} does not fit its schema: ${result.issues.map(issueText).join("; ")}`);
    // A schema may change its argument.
    const gaps = gapsOf({ value: stored ? this.take(stored) : given }, { value: result.value });
    for (const gap of gaps) {
      const dropped = setKeys(gap, this.schema ? gap.dropped : retiredKeys(gap, defaults, declared));
      const isMoved = (from: string, to: string): boolean =>
        Boolean(this.schema) && isDeepStrictEqual(gap.input[from], gap.output[to]);
      const moved = dropped.filter((from) => gap.added.some((to) => isMoved(from, to)));
      const gained = gap.added.find((to) => !dropped.some((from) => isMoved(from, to)));
      if (stored)
        this.checkRename(
          gap.path,
          dropped.find((key) => !moved.includes(key)),
          gained,
        );
      if (this.schema) unknown.push({ ...gap, dropped, moved });
    }
    return { value: result.value, source: stored, gaps, unknown, unset: [...unset] };
  }

  /** A default in the place of a renamed field would be a wrong value. A schema may have moved the right one there. */
  private checkRename(path: Path, lost?: string, gained?: string): void {
    if (lost === undefined || gained === undefined) return;
    throw new Unfit(
      `${this.what} has the unknown field ${pathText([...path.slice(1), lost])}, and lacks '${gained}', as after a rename: ` +
        `let a schema move the value, or declare both fields in ${this.schema ? "the schema" : "the initial state"}`,
    );
  }

  /** Whether this new state differs from another, as with a random default. */
  isDrawn(blank: Payload): boolean {
    this.sample ??= this.pack(withUnknown(this.read()));
    return !isSame(this.sample, blank);
  }

  private withUnset(value: unknown, former?: Payload): Payload {
    const packed = this.put(value);
    const { unset, set } = this.scan(value, packed);
    const own = new Set([...unset, ...set].map(([path]) => String(path)));
    // The unknown fields that have stayed in the value remain unset.
    if (notesOf(former).unset?.some(([path]) => !own.has(String(path)))) unset.push(...this.read(former).unset);
    return unset.length ? withNotes(packed, { unset }) : packed;
  }

  /** Notes which fields with defaults the code has removed, so that they stay absent. A rollback keeps those of `former`. */
  pack(value: unknown, former?: Payload): Payload {
    const earlier = (notesOf(former).removed ?? []).filter((path) => valueAt(value, path) === undefined);
    const [packed, defaults] = [this.withUnset(value, former), this.defaults()];
    const paths = missingPaths(value, defaults, [], earlier);
    const declared = this.schema ? [] : declaredPaths(value, defaults);
    // Otherwise the next call would take unknown fields for entries.
    if (former && declared.length) {
      for (const { path, dropped } of unknownFields(this.take(former), defaults, notesOf(former).declared)) {
        for (const key of dropped) if (valueAt({ value }, [...path, key]) !== undefined) declared.push([...path.slice(1), key]);
      }
    }
    if (!paths.length && !declared.length) return packed;
    return withNotes(packed, { removed: [...new Map(paths.map((path) => [pathText(path), path])).values()], declared });
  }

  /**
   * Returns what to store for `value`, or throws unless the next call would get it back.
   * An unknown field is left out if the schema would derive an outdated value from it.
   */
  verified(value: unknown, packed: Payload, unknown: string[]): Payload {
    if (!this.schema) return packed;
    const path = difference(value, withUnknown(this.read(packed)), () => false);
    if (!path) return packed;
    for (const names of [...unknown.map((name) => [name]), unknown]) {
      const [copy, lists] = [{ value: this.take(packed) }, new Map()];
      for (const gap of this.read(packed).gaps) {
        for (const key of gap.dropped) if (names.includes(key)) delete (valueAt(copy, gap.path, lists) as Entries)[key];
      }
      const shorter = this.pack(copy.value, packed);
      if (!difference(value, withUnknown(this.read(shorter)), (key) => names.includes(key))) return shorter;
    }
    throw new Unstorable(
      `${this.what} cannot be stored: ${pathText(path)} would come back changed. Its schema must accept what it has returned, and leave that as it is`,
    );
  }
}
