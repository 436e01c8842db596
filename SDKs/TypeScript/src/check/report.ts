// Collects the findings of a check by their causes, in bounded memory.

import { Mismatch, Unfit, UsageError } from "../errors";
import { newFailure } from "../values/failures";

// Further causes of a finding are only counted.
const CAUSE_COUNT_MAX = 50;
const EXAMPLE_COUNT_MAX = 3;
const MESSAGE_CHARACTER_COUNT_MAX = 2_000;
// What differs between the messages of one cause: the numbers of events and steps, and drawn ids.
const NUMBERS = /[0-9a-f-]*\d[0-9a-f-]*/g;
/** The first that occurs decides. 1 is also the code of a crash. The last two stall nothing, but may not be meant. */
export const EXIT_CODES = {
  "would stall": 3,
  "could not be checked": 1,
  "with a changed wait": 0,
  "without a class in the code": 0,
};
export type Finding = keyof typeof EXIT_CODES;

export function describe(error: unknown): string {
  const text = `${error instanceof Error ? error.name : "Error"}: ${newFailure(error).message}`;
  const isBug = error instanceof Error && ![Mismatch, Unfit, UsageError].some((type) => error instanceof type);
  const place = isBug && /^\s+(at .*)$/m.exec(String(error.stack));
  return text.slice(0, MESSAGE_CHARACTER_COUNT_MAX) + (place ? ` (${place[1]})` : "");
}

export class Report {
  readonly counts: Record<Finding, number> = {
    "would stall": 0,
    "could not be checked": 0,
    "with a changed wait": 0,
    "without a class in the code": 0,
  };
  private readonly causes = new Map<
    string,
    { finding: Finding; subject: string; message: string; count: number; examples: string[] }
  >();

  /** `subject` is what the items of a cause share, such as their function. `name` is the id or the key. */
  add(finding: Finding, subject: string, name: string, reason: unknown): void {
    const message = EXIT_CODES[finding] ? describe(reason) : String(reason);
    const nameless = message.replaceAll(`'${name}'`, "").replaceAll(` ${name} `, "  ");
    const own = `${finding} ${subject} ${nameless.replace(NUMBERS, "#")}`;
    const hasRoom =
      this.causes.has(own) || [...this.causes.values()].filter((one) => one.finding === finding).length < CAUSE_COUNT_MAX;
    const key = hasRoom ? own : finding;
    const cause = this.causes.get(key) ?? {
      finding,
      subject: hasRoom ? subject : "other causes",
      message,
      count: 0,
      examples: [],
    };
    this.causes.set(key, cause);
    cause.count++;
    this.counts[finding]++;
    if (cause.examples.length < EXAMPLE_COUNT_MAX) cause.examples.push(`'${name}'`);
  }

  private found(): Finding[] {
    return (Object.keys(EXIT_CODES) as Finding[]).filter((finding) => this.counts[finding]);
  }

  exitCode(): number {
    return EXIT_CODES[this.found()[0]] ?? 0;
  }

  paragraphs(): string[] {
    return [...this.causes.values()]
      .sort((one, other) => Math.sign(EXIT_CODES[other.finding]) - Math.sign(EXIT_CODES[one.finding]) || other.count - one.count)
      .map((one) => `${one.subject}: ${one.count} ${one.finding}, such as ${one.examples.join(", ")}\n  ${one.message}\n`);
  }

  summary(): string {
    const found = this.found().map((finding) => `${this.counts[finding]} ${finding}`);
    return (this.exitCode() ? found : ["nothing would stall", ...found]).join(", ");
  }
}
