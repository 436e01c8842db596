// Keeps the states that a run has seen the same in each replay, although defaults and schemas change with the code.

import { Unfit } from "../../errors";
import { pathText } from "../../wire/json";
import { difference, isSame, type Loaded, type Model, withUnknown } from "../../wire/models";
import { type Pins, STRICT } from "../../wire/rules";
import type { Payload } from "../../wire/schema";

export class Views {
  /** Most calls end in their first workflow task, and need no record. */
  private readonly unrecorded: [key: string, payload: Payload][] = [];

  constructor(private readonly run: Pins & { readonly isClosed: boolean }) {}

  /** `key` names the reading within its run. A state that will be written again keeps its unknown fields. */
  see(key: string, model: Model, stored: Payload | undefined, keepsUnknown: boolean): Loaded {
    const { run } = this;
    const source = run.pinned(key) ?? stored;
    const loaded = model.read(source);
    if (source && !model.schema && !loaded.gaps.length) return loaded;
    if (keepsUnknown) loaded.value = withUnknown(loaded);
    const seen = model.pack(loaded.value, source);
    if (source && isSame(source, seen)) return loaded;
    const changed = source && difference(STRICT.take(source), STRICT.take(seen), () => true);
    if (changed && run.isReplaying && !run.isClosed) {
      throw new Unfit(
        `the run has seen ${model.what}, whose schema now changes ${pathText(changed)}: ` +
          "restore the former schema until the run has ended",
      );
    }
    if (!source || changed || loaded.gaps.some((gap) => gap.added.length)) this.unrecorded.push([key, seen]);
    return loaded;
  }

  /** Call it at the end of a workflow task after which the run continues. */
  record(): void {
    for (const [key, payload] of this.unrecorded.splice(0)) this.run.pin(key, payload);
  }
}
