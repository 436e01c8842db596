// A field that holds its constant default is *unset*. Its writer notes that, so that code which lacks the field may drop it.
//
// A schema does not tell its defaults. So it gets a value without the field, once for each field in a process.

import { isDeepStrictEqual, types } from "node:util";
import { type Form, parse, type Serializer } from "./forms";
import { type Entries, isCollection, isRecord, type Path, valueAt } from "./paths";
import { Writer } from "./writer";

// Further fields of one schema count as set.
const FIELD_COUNT_MAX = 500;

export type Written = [text: string, forms: Form[]];
/** Where a field stands, and its default. In the path, `null` stands for any index, or any key of a dictionary. */
export type Default = [path: (string | null)[], written: Written];

/** A clock can give the same value twice. */
export function hasTime(value: unknown): boolean {
  if (isCollection(value)) return hasTime([...value]);
  if (isRecord(value) || Array.isArray(value)) return Object.values(value).some(hasTime);
  return (
    types.isDate(value) || (typeof value === "number" ? value > 1e9 : typeof value === "string" && /^\d{4}-\d\d/.test(value))
  );
}

/** `null` if the value would not come back. */
export function written(value: unknown, serializers?: readonly Serializer[]): Written | null {
  try {
    const writer = new Writer(serializers);
    const text = writer.write(value);
    return isDeepStrictEqual(parse(text, writer.forms, serializers), value) ? [text, writer.forms] : null;
  } catch {
    return null;
  }
}

/** The noted default that the field at `path` holds. */
export function defaultAt(unset: Default[] | undefined, path: Path, value: unknown): Default | undefined {
  return unset?.find(([pattern, form]) => {
    const isThere = pattern.length === path.length && pattern.every((step, at) => step === null || step === path[at]);
    return isThere && isDeepStrictEqual(written(value, []), form);
  });
}

/** The constant defaults that a run has met. They go by the names of their fields, because code copies and nests what it has read. */
export class Unset {
  readonly forms = new Map<string | null | undefined, Set<string>>();

  add(defaults: Default[]): void {
    for (const [path, form] of defaults)
      this.forms.set(path.at(-1), (this.forms.get(path.at(-1)) ?? new Set<string>()).add(JSON.stringify(form)));
  }

  /** A copy without the fields that hold one of them. */
  strip(value: unknown): unknown {
    if (Array.isArray(value)) return value.map((part) => this.strip(part));
    if (isCollection(value)) return Reflect.construct(types.isMap(value) ? Map : Set, [this.strip([...value])]);
    if (!isRecord(value)) return value;
    const given = Object.entries(value).filter(([key, part]) => !this.forms.get(key)?.has(JSON.stringify(written(part, []))));
    return Object.fromEntries(given.map(([key, part]) => [key, this.strip(part)]));
  }
}

/** What is known about the parts at one path. */
interface Place {
  path: Default[0];
  parts: Map<string | null, Place>;
  isDictionary?: boolean;
  constant?: { value: unknown; noted: Default };
}

export class Defaults {
  private readonly root: Place = { path: [], parts: new Map() };
  private fieldCount = 0;

  /** `convert` gives what the schema makes of a value. It throws or gives nothing if that does not fit. */
  constructor(private readonly convert: (value: unknown) => unknown) {}

  /** The defaults that some field of the value holds, and those that some field does not. `copy` gives the value anew. */
  scan(value: unknown, copy: () => unknown): { unset: Default[]; set: Default[] } {
    const [unset, set, path] = [new Set<Default>(), new Set<Default>(), [] as Path];
    const enter = (key: string | number, part: unknown, place: Place): void => {
      if (place.constant) (isDeepStrictEqual(part, place.constant.value) ? unset : set).add(place.constant.noted);
      if (typeof part !== "object" || !part) return;
      path.push(key);
      walk(part, place);
      path.pop();
    };
    const walk = (holder: unknown, place: Place): void => {
      if (Array.isArray(holder) || isCollection(holder)) {
        let index = 0;
        for (const item of holder) enter(index++, item, this.part(place, null));
      } else if (isRecord(holder)) {
        for (const key of Object.keys(holder)) {
          place.isDictionary ??= isDeepStrictEqual(this.without(copy(), path, Object.keys(holder)), {});
          const inner = place.isDictionary
            ? this.part(place, null)
            : (place.parts.get(key) ?? this.learn(place, copy, path, key));
          if (inner) enter(key, holder[key], inner);
        }
      }
    };
    walk(value, this.root);
    return { unset: [...unset], set: [...set] };
  }

  private part(place: Place, key: string | null): Place {
    if (!place.parts.has(key)) place.parts.set(key, { path: [...place.path, key], parts: new Map() });
    return place.parts.get(key) as Place;
  }

  private learn(place: Place, copy: () => unknown, path: Path, key: string): Place | undefined {
    if (++this.fieldCount > FIELD_COUNT_MAX) return undefined;
    const value = this.without(copy(), path, [key])?.[key];
    const isConstant =
      value !== undefined && !hasTime(value) && isDeepStrictEqual(value, this.without(copy(), path, [key])?.[key]);
    const [field, form] = [this.part(place, key), isConstant && written(value, [])];
    if (form) field.constant = { value: parse(...form, []), noted: [field.path, form] };
    return field;
  }

  /** What becomes of the object at `path` if it lacks these keys. */
  private without(value: unknown, path: Path, keys: string[]): Entries | undefined {
    try {
      const given = valueAt(value, path) as Entries;
      for (const key of keys) delete given[key];
      const others = Object.entries(given).filter(([, part]) => typeof part !== "object");
      const made = valueAt(this.convert(value), path);
      // The schema may have moved another item of an array there.
      const isSame =
        path.every((step) => typeof step === "string") || others.every(([key, part]) => (valueAt(made, [key]) ?? part) === part);
      return isRecord(made) && isSame ? made : undefined;
    } catch {
      return undefined;
    }
  }
}
