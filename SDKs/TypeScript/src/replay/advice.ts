// The lines with which one version of the code finishes both the runs from before a deploy and those that began under it.
//
// A replay cannot see which edit has caused its stall, so each line names the edit that it is for. New runs do what the stalled code does.

import { Step } from "./operations";
import type { Past, RecordedStep } from "./past";
import type { Run } from "./run";

// The status knows by this sentence that a message has lines.
const HEAD = "One version of the code can finish the runs from before and after a deploy";
const CHANGE_REMEDY =
  "If its steps have changed, restore the former code, or guard the change with ctx.patched. Runs that have passed the change " +
  "without a patch need the changed code, so serve both until one kind has ended";
const CLOCK = "now";

interface Suspect {
  readonly name: string;
  readonly id: string | undefined;
}

const quoted = (text: string): string => JSON.stringify(text);

function condition(patch: string, { name, id }: Suspect): string {
  return `ctx.patched(${quoted(patch)}, { step: ${quoted(name)}${id === undefined ? "" : ", id: ID"} })`;
}

/** A step tells the two kinds of runs apart only if no other one has its name and id. No line suits a compensation. */
function suspects(past: Past, begun?: Step, missed?: RecordedStep): [added?: Suspect, removed?: Suspect] {
  const isAdded = begun && !begun.isCompensation && !past.count(begun.identity.name, begun.identity.id);
  const name = missed?.name.endsWith(`/${missed.type}`) ? missed.type : (missed?.name ?? "");
  const isRemoved = missed && past.count(missed.name, missed.id) === 1 && !/(^|\/)undo /.test(name);
  return [isAdded ? { name: begun.name, id: begun.identity.id } : undefined, isRemoved ? { name, id: missed.id } : undefined];
}

function linesFor(declinedPatch: string | undefined, added?: Suspect, removed?: Suspect): string[] {
  const lines: string[] = [];
  if (removed && declinedPatch)
    lines.push(`If the patch guards ${quoted(removed.name)}, write \`${condition(declinedPatch, removed)}\``);
  if (added) lines.push(`If ${quoted(added.name)} was added, put it behind \`if (${condition(`add-${added.name}`, added)})\``);
  if (removed) {
    const both = `${condition(`had-${removed.name}`, removed)} && !ctx.patched(${quoted(`drop-${removed.name}`)})`;
    lines.push(`If ${quoted(removed.name)} was removed, put it back behind \`if (${both})\``);
  }
  if (added && removed && added.id === removed.id && added.name !== CLOCK && removed.name !== CLOCK) {
    const line = `formerNames: [${quoted(removed.name)}]`;
    lines.push(`If ${quoted(removed.name)} was renamed to ${quoted(added.name)}, give it \`${line}\``);
  }
  if ((added?.id ?? removed?.id) !== undefined) lines.push("For ID, write what gives the step its id");
  return lines;
}

/** The sentences that end the message of a stall whose cause may be a changed step. */
export function remedies({ past, patches, unsent }: Run): string[] {
  if (!past) return [CHANGE_REMEDY];
  const endId = past.endOfTask();
  const [begun, missed] = [[...unsent].find((one): one is Step => one instanceof Step), past.firstMissed(endId)];
  const declined = patches.lastDeclined && patches.lastDeclined.eventId >= past.wokenId ? patches.lastDeclined.id : undefined;
  const lines = linesFor(declined, ...suspects(past, begun, missed));
  const [patch] = [...patches.unasked].find(([, eventId]) => eventId < endId) ?? [];
  const sentences = begun?.isClock || missed?.name === CLOCK ? [`ctx.now() is a step with the name ${CLOCK}`] : [];
  if (patch)
    sentences.push(
      `The history records the patch '${patch}', which it has not asked for. After a rollback, deploy the patched code again`,
    );
  else if (!lines.length) sentences.push(CHANGE_REMEDY);
  // Without a new step, only the rollback explains the patch.
  return lines.length && (begun || !patch) ? [...sentences, HEAD, ...lines] : sentences;
}
