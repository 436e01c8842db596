// Keeps the states that a run has seen the same in each replay, although defaults and schemas change with the code.

import { Unfit } from "../../errors";
import { difference, isSame, type Loaded, type Model, unknownPaths, withUnknown } from "../../values/models";
import { fieldOf, pathText } from "../../values/paths";
import { notesOf, type Pins } from "../../values/rules";
import type { Payload } from "../../wire/schema";
import { put, take } from "../../wire/values";

function pathOf(path: (string | null)[]): string {
  return pathText(path.map((step) => step ?? "*"));
}

export class Views {
  /** Most calls end in their first workflow task, and need no record. */
  private readonly unrecorded: [key: string, payload: Payload][] = [];

  /** The reading from which the state of this call stems. */
  private own?: [key: string, model: Model, stored?: Payload];

  constructor(private readonly run: Pins & { readonly isClosed: boolean; readonly holder?: object }) {}

  /** `key` names the reading within its run. A state that will be written again keeps its unknown fields. */
  see(key: string, model: Model, stored: Payload | undefined, keepsUnknown: boolean): Loaded {
    const source = this.run.pinned(key) ?? stored;
    const loaded = model.read(source);
    this.run.unset?.add(notesOf(source).unset ?? []);
    if (loaded.gaps.some((gap) => gap.added.length)) this.run.unset?.add(model.scan(loaded.value).unset);
    const isPlain = source && !model.schema && !loaded.gaps.length;
    if (keepsUnknown) loaded.value = withUnknown(loaded);
    if (!isPlain) this.keepValue(key, model, loaded, source);
    if (keepsUnknown) {
      this.own = [key, model, stored];
      this.keepKnown(`${key} unknown`, model, loaded);
      const lost = loaded.unset.map(([path]) => pathOf(path)).find((path) => this.pinnedPaths(`${key} set`).includes(path));
      if (lost) this.refuseLoss(`has set the field ${lost} of ${model.what}`);
    }
    return loaded;
  }

  private keepValue(key: string, model: Model, loaded: Loaded, source: Payload | undefined): void {
    const { run } = this;
    const seen = model.pack(loaded.value, source);
    if (source && isSame(source, seen)) return;
    const changed = source && difference(model.take(source), model.take(seen), () => true);
    if (changed && run.isReplaying && !run.isClosed) {
      throw new Unfit(
        `the run has seen ${model.what}, whose schema now changes ${pathText(changed)}: ` +
          "restore the former schema until the run has ended",
      );
    }
    if (!source || changed || loaded.gaps.some((gap) => gap.added.length)) this.unrecorded.push([key, seen]);
  }

  /** Code that has known a field may have changed it. Code that lacks the field would store its former value. */
  private keepKnown(key: string, model: Model, loaded: Loaded): void {
    const former = new Set(this.pinnedPaths(key));
    const paths = unknownPaths(loaded);
    if (paths.length === former.size && paths.every((path) => former.has(path))) return;
    const lost = unknownPaths(loaded, true).find((path) => !former.has(path));
    if (lost) this.refuseLoss(`has seen ${model.what} with the field ${lost}`);
    this.unrecorded.push([key, put(paths)]);
  }

  private pinnedPaths(key: string): string[] {
    const pinned = this.run.pinned(key);
    return pinned ? (take(pinned) as string[]) : [];
  }

  private refuseLoss(deed: string): void {
    if (!this.run.isReplaying || this.run.isClosed) return;
    throw new Unfit(
      `the call ${deed}, which the code now lacks: restore the former code until the call has ended, or reset the call`,
    );
  }

  /** Code that lacks a field would lose what the waiting call has given it. */
  private recordSetFields(key: string, model: Model, stored?: Payload): void {
    const unset = notesOf(this.run.pinned(key) ?? stored).unset?.map(([path]) => pathOf(path));
    if (!unset) return;
    const former = this.pinnedPaths(`${key} set`);
    let set: string[] = [];
    try {
      set = model.scan(fieldOf(this.run.holder, "state")).set.map(([path]) => pathOf(path));
    } catch {
      // Only the final state has to be storable.
    }
    const added = set.filter((path) => unset.includes(path) && !former.includes(path));
    if (added.length) this.run.pin(`${key} set`, put([...former, ...added]));
  }

  /** Call it at the end of a workflow task after which the run continues. */
  record(): void {
    for (const [key, payload] of this.unrecorded.splice(0)) this.run.pin(key, payload);
    if (this.own) this.recordSetFields(...this.own);
  }
}
