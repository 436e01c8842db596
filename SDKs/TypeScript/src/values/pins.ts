// Keeps what a schema makes of a value the same in each replay, where the data does not determine it.
//
// The first read records a pin: the defaults that the schema has drawn, and the keys that it has dropped. A replay takes those
// defaults. If it drops a further key that was set, that field may have been renamed.

import { isDeepStrictEqual } from "node:util";
import { type Default, defaultAt, hasTime, type Written, written } from "./defaults";
import { parse, type Serializer } from "./forms";
import { assigned, type Entries, isCollection, isRecord, type Path, pathText, valueAt } from "./paths";

export interface Pin {
  ignored: string[];
  absent: string[];
  /** By path. `null` stands for a default that cannot be stored. */
  defaults: Record<string, Written | null>;
  /** The defaults that the data itself has held. */
  unset?: Default[];
}

/** An object whose keys the schema has changed. */
export interface Gap {
  path: Path;
  input: Entries;
  output: Entries;
  added: string[];
  dropped: string[];
}

export function gapsOf(input: unknown, output: unknown, path: Path = [], gaps: Gap[] = []): Gap[] {
  if (input === output) return gaps;
  if (isCollection(input) && isCollection(output)) return gapsOf([...input], [...output], path, gaps);
  if (Array.isArray(input) && Array.isArray(output)) {
    for (const [index, item] of input.entries()) gapsOf(item, output[index], [...path, index], gaps);
  } else if (isRecord(input) && isRecord(output)) {
    const added = Object.keys(output).filter((key) => output[key] !== undefined && input[key] === undefined);
    const dropped = Object.keys(input).filter((key) => !Object.hasOwn(output, key));
    if (added.length || dropped.length) gaps.push({ path, input, output, added, dropped });
    for (const key of Object.keys(input)) gapsOf(input[key], output[key], [...path, key], gaps);
  }
  return gaps;
}

/** The items of an array share this key, so that a pin does not grow with it. */
function sharedKey(path: Path): string {
  return JSON.stringify(path.map((step) => (typeof step === "number" ? null : step)));
}

/** Sets a field of the gap's object, and returns the box that has it. */
export function filled(box: Entries, { path, output }: Gap, key: string, value: unknown): Entries {
  if (Object.isFrozen(output)) return assigned(box, [...path, key], value);
  output[key] = value;
  return box;
}

/** Values stand in a box `{ value }`, because the whole value may be a default. */
export class Pinning {
  private readonly lists = new Map<unknown, unknown[]>();

  constructor(
    private readonly gaps: Gap[],
    /** What the schema has made of the same data a second time, unless it is asynchronous. */
    private readonly second: unknown,
    private readonly refuse: (problem: string) => never,
    private readonly serializers?: readonly Serializer[],
  ) {}

  private isDrawn({ path, input, output }: Gap, key: string): boolean {
    const again = valueAt(this.second, [...path, key], this.lists);
    if (typeof output[key] === "function" || Object.values(input).includes(output[key])) return this.differs(output[key], again);
    return hasTime(output[key]) || this.differs(output[key], again);
  }

  private differs(value: unknown, again: unknown): boolean {
    return typeof value !== "function" && this.second !== undefined && !isDeepStrictEqual(value, again);
  }

  /** With `isComplete` it also keeps the constants, which the next release may change. */
  record(isComplete: boolean): Pin {
    const ignored = new Set<string>();
    const columns = new Map<string, { path: Path; value: unknown; isDrawn: boolean }[]>();
    for (const gap of this.gaps) {
      for (const key of gap.dropped) ignored.add(key);
      for (const key of gap.added) {
        const path = [...gap.path, key];
        const column = columns.get(sharedKey(path)) ?? [];
        column.push({ path, value: gap.output[key], isDrawn: this.isDrawn(gap, key) });
        columns.set(sharedKey(path), column);
      }
    }
    const defaults: Pin["defaults"] = {};
    for (const [shared, column] of columns) {
      const isConstant = column.every(({ value }) => isDeepStrictEqual(value, column[0].value));
      if (this.second !== undefined && !(isComplete && isConstant) && !column.some(({ isDrawn }) => isDrawn)) continue;
      for (const { path, value, isDrawn } of isConstant ? [column[0]] : column) {
        const stored = written(value, this.serializers);
        defaults[isConstant ? shared : JSON.stringify(path)] = stored;
        if (!stored && isDrawn && isComplete) this.refuse(`${pathText(path.slice(1))} has a drawn default that cannot be stored`);
      }
    }
    return { ignored: [...ignored], absent: [...new Set(this.gaps.flatMap((gap) => gap.added))], defaults };
  }

  apply(pin: Pin, given: Entries): Entries {
    const ignored = new Set(pin.ignored);
    let box = given;
    this.checkGains(pin);
    for (const gap of this.gaps) {
      for (const key of gap.dropped) {
        if (!ignored.has(key) && !defaultAt(pin.unset, [...gap.path.slice(1), key], gap.input[key]))
          this.checkLost(gap, key, pin.absent);
      }
      for (const key of gap.added) {
        const path = [...gap.path, key];
        const stored = pin.defaults[JSON.stringify(path) in pin.defaults ? JSON.stringify(path) : sharedKey(path)];
        const name = pathText(path.slice(1));
        if (stored) {
          const value = parse(...stored, this.serializers);
          if (typeof value !== typeof gap.output[key]) this.refuse(`${name} had a default of another type; keep that type`);
          box = filled(box, gap, key, value);
        } else if (stored === undefined && this.isDrawn(gap, key)) {
          this.refuse(`${name} is new, and each replay would draw another default; give it a constant one`);
        }
      }
    }
    return box;
  }

  /** A renamed field may also take a key that was dropped, where the run has seen its default. */
  private checkGains({ ignored, absent }: Pin): void {
    const [dropped, added] = [new Set(this.gaps.flatMap((gap) => gap.dropped)), new Set(this.gaps.flatMap((gap) => gap.added))];
    const [taken, given] = [ignored.find((key) => !dropped.has(key)), absent.find((key) => !added.has(key))];
    if (taken && given) this.refuse(`it now takes '${taken}', where the run saw the default of '${given}'; keep that field`);
  }

  private checkLost({ path, input, output, added: all }: Gap, key: string, absent: string[]): void {
    const added = all.filter((name) => !absent.includes(name));
    // The schema has moved the value to its new name.
    if (added.some((name) => isDeepStrictEqual(output[name], input[key]))) return;
    // A rename looks like one removed and one added field, which may be right.
    this.refuse(`${pathText([...path.slice(1), key])} is now dropped; keep that field, or move it to its new name`);
  }
}
