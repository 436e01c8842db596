// Keeps the states that a run has seen the same in each replay, although defaults and schemas change with the code.

import { Unfit } from "../../errors";
import { difference, isSame, type Loaded, type Model, unknownPaths, withUnknown } from "../../values/models";
import { pathText } from "../../values/paths";
import type { Pins } from "../../values/rules";
import type { Payload } from "../../wire/schema";
import { put, take } from "../../wire/values";

export class Views {
  /** Most calls end in their first workflow task, and need no record. */
  private readonly unrecorded: [key: string, payload: Payload][] = [];

  constructor(private readonly run: Pins & { readonly isClosed: boolean }) {}

  /** `key` names the reading within its run. A state that will be written again keeps its unknown fields. */
  see(key: string, model: Model, stored: Payload | undefined, keepsUnknown: boolean): Loaded {
    const source = this.run.pinned(key) ?? stored;
    const loaded = model.read(source);
    const isPlain = source && !model.schema && !loaded.gaps.length;
    if (keepsUnknown) loaded.value = withUnknown(loaded);
    if (!isPlain) this.keepValue(key, model, loaded, source);
    if (keepsUnknown) this.keepKnown(`${key} unknown`, model, loaded);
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
    const { run } = this;
    const pinned = run.pinned(key);
    const former = new Set(pinned && (take(pinned) as string[]));
    const paths = unknownPaths(loaded);
    if (paths.length === former.size && paths.every((path) => former.has(path))) return;
    const lost = unknownPaths(loaded, true).find((path) => !former.has(path));
    if (lost && run.isReplaying && !run.isClosed) {
      throw new Unfit(
        `the call has seen ${model.what} with the field ${lost}, which the code now lacks: ` +
          "restore the former code until the call has ended, or reset the call",
      );
    }
    this.unrecorded.push([key, put(paths)]);
  }

  /** Call it at the end of a workflow task after which the run continues. */
  record(): void {
    for (const [key, payload] of this.unrecorded.splice(0)) this.run.pin(key, payload);
  }
}
