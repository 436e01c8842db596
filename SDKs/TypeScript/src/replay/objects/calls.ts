// The operations by which a run calls and reads objects.

import { RunFailed } from "../../errors";
import { ending, errorOf } from "../../values/failures";
import type { Model } from "../../values/models";
import { comparable, type Notes, notesOf, withNotes } from "../../values/rules";
import { COMPARES_HEADER, DELAY_HEADER, KEYS_HEADER, METHOD_HEADER, SAGA_HEADER, UNDOES_HEADER } from "../../wire/names";
import type { Init } from "../../wire/protobuf";
import type { Failure, Header, Payloads } from "../../wire/schema";
import { put, take } from "../../wire/values";
import type { Callable } from "../host";
import { digestOfValues, storable, uuid5 } from "../ids";
import type { Start } from "../maps/messages";
import type { Cancellation, Operation } from "../operation";
import { Child, delayOf, Step } from "../operations";
import type { Run } from "../run";
import { differs } from "../verdict";

export const CALL_REMEDY = "the id of a call stands for one method and one input, so give another call another id";

/** The header of a call that has a digest of its id and its arguments, without unset defaults. Only this SDK reads it. */
const GIVEN_HEADER = "raftoral-given";

type Purpose = "await" | "start" | "undo";

/** A bundle may have two copies of this package, so the class does not decide. */
export function isCallable(fn: unknown): fn is Callable {
  return typeof (fn as Callable | undefined)?.objectId === "string";
}

/** It packs the arguments at once, because a compensation begins later. */
export class PlannedCall {
  readonly name = `${this.purpose === "undo" ? "undo" : "child"} ${this.fn.name} ${this.fn.key}`;
  readonly input: Payloads;
  /** Of the method and the arguments. */
  private readonly digest: string;
  /** It stays if a deploy adds or removes a default that nothing has set. */
  readonly given?: string;
  keys = "";
  isInSaga = false;

  constructor(
    readonly run: Run,
    readonly fn: Callable,
    args: unknown[],
    readonly purpose: Purpose,
  ) {
    this.input = fn.inputOf(run.store(args, `the input of ${fn.name}`, run.rules.withNotes(true)));
    const values = this.input.payloads.map(comparable);
    this.digest = digestOfValues(values);
    if (run.rules.hasLenientDigests) {
      const digest = run.unset.forms.size ? digestOfValues(values.map((value) => run.unset.strip(value))) : this.digest;
      this.given = uuid5(run.originalId, `given ${fn.chosen.id ?? ""} ${digest}`);
    }
    if (fn.chosen.id) this.claim(fn.callFields(fn.chosen.id, this.input));
  }

  /** An id acts once, so a compensation with the id of a call would only get that call's outcome. */
  private claim({ workflowId = "" }: { workflowId?: string }): { digest?: string } {
    const [run, isUndo] = [this.run, this.purpose === "undo"];
    run.calls ??= new Map();
    const first = run.calls.get(workflowId) ?? { isUndo };
    if (first.isUndo !== isUndo)
      run.refuse(
        `a call and a compensation share the id '${workflowId}', which acts once: give ctx.undoCall its own id, or none`,
      );
    run.calls.set(workflowId, first);
    return first;
  }

  /** The run after a reset derives the same ids, and so joins its calls. */
  private start(undone?: Operation): Start {
    const { run, fn, input } = this;
    const { id, delay } = fn.chosen;
    let keys: string;
    do keys = run.nextId(`keys ${this.name} ${id ?? ""} ${this.digest}`);
    while (run.formerKeys?.has(uuid5(run.originalId, keys)));
    const header = run.headerFor(keys, true, this.purpose !== "start");
    header.fields[METHOD_HEADER] = input.payloads[0];
    if (this.given) header.fields[GIVEN_HEADER] = put(this.given);
    if (delay) header.fields[DELAY_HEADER] = delayOf(delay);
    if (id && run.rules.comparesFirstInputs) header.fields[COMPARES_HEADER] = put(undefined);
    this.isInSaga = run.sagas.size > 0;
    if (this.isInSaga) header.fields[SAGA_HEADER] = put(run.firstRunId);
    if (undone?.eventId) header.fields[UNDOES_HEADER] = put(undone.eventId);
    this.keys = uuid5(run.originalId, keys);
    const fields = fn.callFields(id ?? this.keys, input);
    this.claim(fields);
    return { ...fields, header };
  }

  /** Why the call must not start, if there is a reason. */
  private refusal(): Init<Failure> | undefined {
    const { run, fn } = this;
    if (this.purpose !== "start" && run.heldKeys?.includes(fn.objectId)) {
      const message = `the call would wait forever, because this run or one that awaits it holds '${fn.objectId}': use ctx.startChild`;
      return ending("Deadlock", message);
    }
    if (!fn.chosen.id || !run.rules.comparesCalls) return undefined;
    // The server cannot compare what a codec has encoded.
    const first = this.claim(fn.callFields(fn.chosen.id, this.input));
    first.digest ??= this.digest;
    return first.digest === this.digest ? undefined : ending("NotStarted", `'${fn.chosen.id}' is in use: ${CALL_REMEDY}`);
  }

  /** `undone` is the call for which it compensates. */
  begin(undone?: Operation): Call {
    const { run, fn } = this;
    const control = storable(run.nextId(this.name));
    const refusal = this.refusal();
    if (!refusal) return new Call(this, control, this.start(undone));
    const call = new Call(this, control);
    run.whenBlocked(() => call.end(undefined, errorOf(RunFailed, fn.name, refusal)));
    return call;
  }
}

export class Call extends Child {
  declare readonly run: Run;
  isCall = true;

  constructor(
    private readonly plan: PlannedCall,
    control: string,
    start?: Start,
  ) {
    super(plan.run, control, plan.purpose !== "start", start);
  }

  /** With other arguments it may be another call, which would never act. Its keys derive from them, and from a chosen id. */
  noteRecord(workflowId: string, header: Header): void {
    const [keys, given] = [take(header.fields[KEYS_HEADER]), header.fields[GIVEN_HEADER]];
    if (keys === this.plan.keys) return;
    if (!given || take(given) !== this.plan.given)
      throw differs(this.run, this.eventId, `records the call '${workflowId}', but it now has other arguments or another id`);
    this.run.formerKeys ??= new Set();
    this.run.formerKeys.add(keys);
    super.noteRecord(workflowId, header);
  }

  /** An error would make this saga compensate steps that the other run relies on, because both have the same keys. */
  noteRefusal(error: unknown, isIdUsed: boolean): void {
    if (!isIdUsed || !this.plan.isInSaga) return void this.end(undefined, error);
    this.run.refuse(
      `the id of the call '${this.workflowId}' is in use. If that call has another method or input, terminate this run, and ` +
        "choose other ids. Otherwise another run has made the call in its saga, and may have undone it. This child has started " +
        "again with the same keys, as after a reset of its parent: terminate it, and see what its former run has done",
    );
  }

  cancel(cancellation?: Cancellation): void {
    if (this.plan.purpose !== "undo") super.cancel(cancellation);
  }

  /** A recorded call that succeeds has acted, and its caller has to learn that. */
  end(value?: unknown, error?: unknown): void {
    const owed = this.eventId && !error ? this.cancellation : undefined;
    if (owed) this.isUnwanted = false;
    if (this.eventId && !error && this.plan.purpose !== "undo") this.scope?.noteCall();
    super.end(value, error);
    if (owed) this.run.owe(owed);
  }
}

/** The result of a read's step, unless the key has no state. */
type Found = ({ state: unknown } & Pick<Notes, "removed" | "declared">) | undefined;

/** The step records the state as it is stored, so one that does not fit stalls the run until a fix. */
export class Read extends Step {
  constructor(
    run: Run,
    readonly model: Model,
    key: string,
  ) {
    const body = async (): Promise<Found> => {
      const stored = await run.host.client?.readState(model.name, key);
      const { removed, declared } = notesOf(stored);
      return stored && { state: model.take(stored), removed, declared };
    };
    const identity = run.identify(`read ${model.name} ${key}`, undefined, true);
    super(run, identity, `read ${model.name}`, body, { attempts: Infinity, backoffMax: "10s", readOnly: true });
  }

  complete(result: Payloads): void {
    const { run, model } = this;
    const found = run.read(this, result) as Found;
    let stored = found && model.put(found.state);
    if (stored && found?.removed) stored = withNotes(stored, { removed: found.removed, declared: found.declared });
    this.end(this.isUnwanted ? undefined : run.views.see(this.id, model, stored, false).value);
  }
}
