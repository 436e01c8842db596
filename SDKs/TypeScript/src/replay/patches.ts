// The patches of a run. A rollback looks like the removal of a patch, so the code has to announce a removal.

import { Mismatch } from "../errors";
import { pack } from "../wire/values";
import { marker, PATCH_MARKER } from "./commands";
import type { RunState } from "./state";

export interface PatchRecord {
  id: string;
  deprecated?: boolean;
}

export class Patches {
  private readonly answers = new Map<string, boolean>();
  /** The recorded ones that the code must still ask for, with the ids of their events. */
  private readonly unasked = new Map<string, number>();

  constructor(private readonly run: RunState) {}

  load({ id, deprecated }: PatchRecord, eventId: number): void {
    this.answers.set(id, true);
    if (!deprecated) this.unasked.set(id, eventId);
  }

  ask(patch: PatchRecord): boolean {
    const isNew = this.answers.get(patch.id) ?? !this.run.isReplaying;
    if (isNew && !this.answers.has(patch.id)) this.run.notes.push(marker(PATCH_MARKER, { "patch-data": pack(patch) }));
    this.answers.set(patch.id, isNew);
    this.unasked.delete(patch.id);
    return isNew;
  }

  deprecate(id: string): void {
    if (this.ask({ id, deprecated: true }) || !this.run.rules.checksChanges) return;
    this.run.refuse(`the run has passed the patch '${id}' without it: restore the former code until this run has ended`);
  }

  /** Ends a replay. */
  check(): void {
    if (!this.run.rules.checksChanges || !this.unasked.size) return;
    const [[id, eventId]] = this.unasked;
    throw new Mismatch(
      `[TMPRL1100] Event ${eventId} records the patch '${id}', but the function does not ask for it. After a rollback, ` +
        `deploy the patched code again. If only its new branch remains, call ctx.deprecatePatch("${id}") there`,
    );
  }
}
