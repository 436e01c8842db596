// The bodies that a test runs in place of those of its steps.

import { UsageError } from "../errors";
import type { Step } from "../replay/operations";
import type { StepBody } from "../types";

/** All workers of a test share one. */
export class Replacements {
  private readonly usedNames = new Set<string>();
  private readonly realNames = new Set<string>();

  constructor(private readonly bodies: Record<string, StepBody> = {}) {}

  bodyOf(step: Step): StepBody {
    if (Object.hasOwn(this.bodies, step.name)) {
      this.usedNames.add(step.name);
      return this.bodies[step.name];
    }
    if (!step.isClock) this.realNames.add(step.name);
    return step.body;
  }

  /** After a step is renamed, its test must not call the real service and pass. */
  check(): void {
    const unused = Object.keys(this.bodies).filter((name) => !this.usedNames.has(name));
    if (!unused.length || !this.realNames.size) return;
    throw new UsageError(
      `the replacements ${JSON.stringify(unused)} were never used, while the steps ${JSON.stringify([...this.realNames])} ` +
        "ran for real: correct or remove these replacements, or also replace those steps",
    );
  }
}
