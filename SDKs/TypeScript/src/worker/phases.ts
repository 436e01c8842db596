// The state machine of an attempt. It has no I/O and no clock, and `Execution` performs its actions.
// Python has the same machine in phases.py. The tests of both read the table in Tests/Python/functions/attempts.txt.

/** After most abortions, a body has this long to end. Its attempt is then reported without it. */
export const ABORT_MILLISECONDS = 1_000;

export type Phase =
  // It lacks its step's closure, or a slot.
  | "waiting"
  // It waits for a heartbeat, because a task that has been under way for long may belong to another worker by now.
  | "admitted"
  | "running"
  // The body has been told to stop, and the report waits for its end.
  | "stopping"
  // The abortion is on its way to the server, and the body still runs.
  | "abandoned"
  // The abortion is on its way, and a late result waits behind it.
  | "holding"
  // The server has the abortion, and the body still runs.
  | "orphaned"
  // No body runs, and the last report is on its way.
  | "reporting"
  | "done";

/** A body ends by "return" with a result that can answer a pause, by "throw" with an error, and otherwise by "doubt". */
export type Event = "admit" | "refuse" | "confirm" | "abort" | "abandon" | "return" | "doubt" | "throw" | "deliver" | "give up";
type Action =
  | "check lease"
  | "begin body"
  | "stop body"
  | `report ${"outcome" | "abortion"}`
  | "release slot"
  | "forget"
  | "warn";
type Transition = readonly [Phase, Action?];
export type Abortion = "cancelled" | "lost" | "silent" | "timeout" | "shutdown" | "late";

const TRANSITIONS: Record<Phase, Partial<Record<Event, Transition>>> = {
  waiting: {
    admit: ["admitted", "check lease"],
    refuse: ["reporting", "report outcome"],
    abort: ["reporting", "report abortion"],
  },
  admitted: { confirm: ["running", "begin body"], abort: ["reporting", "report abortion"] },
  running: {
    abort: ["stopping", "stop body"],
    return: ["reporting", "report outcome"],
    doubt: ["reporting", "report outcome"],
    throw: ["reporting", "report outcome"],
  },
  stopping: {
    abandon: ["abandoned", "report abortion"],
    return: ["reporting", "report outcome"],
    doubt: ["reporting", "report outcome"],
    throw: ["reporting", "report abortion"],
  },
  abandoned: {
    return: ["holding"],
    doubt: ["reporting"],
    throw: ["reporting"],
    deliver: ["orphaned", "release slot"],
    "give up": ["done", "warn"],
  },
  holding: { deliver: ["reporting", "report outcome"], "give up": ["done", "warn"] },
  orphaned: { return: ["reporting", "report outcome"], doubt: ["done", "forget"], throw: ["done", "forget"] },
  reporting: { deliver: ["done", "forget"], "give up": ["done", "warn"] },
  done: {},
};

/** An event that the table lacks has lost a race, and changes nothing. */
export function transition(phase: Phase, event: Event): Transition {
  return TRANSITIONS[phase][event] ?? [phase];
}

/** The milliseconds for which the report of an abortion waits for the body. `isAwaited`: a compensation must not overtake it. */
export function patience(reason: Abortion, isAwaited: boolean): number {
  // A cancelled body may still act. During a silence no report gets through, and afterwards the result is worth more.
  // A body that has begun at the last moment was not late.
  if (isAwaited || reason === "cancelled" || reason === "silent" || reason === "late") return Infinity;
  return reason === "timeout" ? 0 : ABORT_MILLISECONDS;
}
