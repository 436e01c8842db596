// The patches of a run. A rollback looks like the removal of a patch, so the code has to announce a removal.
//
// A patch with a step needs no announcement, because its step shows a rollback. Its markers count as deprecated.

import { Mismatch } from "../errors";
import { pack } from "../wire/values";
import { marker, PATCH_MARKER } from "./commands";
import type { RunState } from "./state";

export interface PatchRecord {
  id: string;
  deprecated?: boolean;
  /** Only the call of a patch with a step has these. */
  patch?: string;
  step?: string;
  stepId?: string | null;
  call?: number;
  answer?: boolean;
}

/** The calls of a patch for one step and id. */
interface Calls {
  count: number;
  /** The recorded answers, by the numbers of their calls. */
  answers: Map<number | undefined, boolean | undefined>;
  wasDeclined: boolean;
}

export class Patches {
  private readonly answers = new Map<string, boolean>();
  /** The recorded ones that the code must still ask for, with the ids of their events. */
  readonly unasked = new Map<string, number>();
  /** The last one without a step that was false, and the event that the run had read then. */
  lastDeclined?: { id: string; eventId: number };
  /** By the name of the patch, and then by its step and that step's id. */
  private calls?: Map<string, Map<string, Calls>>;

  constructor(private readonly run: RunState & { readonly readId: number }) {}

  private callsOf(id: string, step?: string, stepId?: string | null): Calls {
    this.calls ??= new Map();
    const [ofPatch, key] = [this.calls.get(id) ?? new Map<string, Calls>(), JSON.stringify([step, stepId])];
    const calls = ofPatch.get(key) ?? { count: 0, answers: new Map(), wasDeclined: false };
    this.calls.set(id, ofPatch.set(key, calls));
    return calls;
  }

  private record(patch: PatchRecord): void {
    this.run.notes.push(marker(PATCH_MARKER, { "patch-data": pack(patch) }));
  }

  load(patch: PatchRecord, eventId: number): void {
    const { id, deprecated } = patch;
    if (patch.patch !== undefined) {
      this.callsOf(patch.patch, patch.step, patch.stepId).answers.set(patch.call, patch.answer);
      return;
    }
    this.answers.set(id, true);
    if (!deprecated) this.unasked.set(id, eventId);
  }

  ask(patch: PatchRecord): boolean {
    const isNew = this.answers.get(patch.id) ?? !this.run.isReplaying;
    if (isNew && !this.answers.has(patch.id)) this.record(patch);
    if (!isNew) this.lastDeclined = { id: patch.id, eventId: this.run.readId };
    this.answers.set(patch.id, isNew);
    this.unasked.delete(patch.id);
    return isNew;
  }

  /** `isStepAhead`: the history has a step of this name and id that the code has not reached. */
  askWithStep(id: string, step: string, stepId: string | null, isStepAhead: boolean): boolean {
    // Earlier code may have had this patch without a step.
    if (this.answers.get(id)) return this.ask({ id });
    const calls = this.callsOf(id, step, stepId);
    let answer = calls.answers.get(++calls.count);
    if (answer === undefined) {
      if (isStepAhead && !calls.wasDeclined) return true;
      answer = !this.run.isReplaying;
      // Without an id, the run may yet record a step of this name, which must not change the answer in a later replay.
      if (answer || (stepId === null && !calls.wasDeclined)) {
        // Timelines show the id. It differs from the name, which a worker of release 0.7 would read as true for the whole run.
        const title = `${id} ${answer ? "with" : "without"} ${step}`;
        this.record({ id: title, deprecated: true, patch: id, step, stepId, call: calls.count, answer });
      }
    }
    if (!answer) {
      calls.wasDeclined = true;
      this.answers.set(id, false);
    }
    return answer;
  }

  deprecate(id: string): void {
    const answers = [...(this.calls?.get(id)?.values() ?? [])].flatMap((calls) => [...calls.answers.values()]);
    if (answers.length && answers.every(Boolean)) return;
    if (this.ask({ id, deprecated: true }) || !this.run.rules.checksChanges) return;
    this.run.refuse(
      `the run has passed the patch '${id}' without it: restore the former code until this run has ended. ` +
        "A patch with a step is removed without ctx.deprecatePatch",
    );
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
