// The form of ids, markers and headers in a history. The first workflow task records it as flags, and the run keeps it.

import { UsageError } from "../errors";
import { FORMAT_1, FORMAT_2, type Rules, STRICT } from "../wire/rules";

const STRICT_FLAG = 1_000;
const KNOWN_FLAGS = [FORMAT_1.format, FORMAT_2.format, STRICT_FLAG];

export function flagsOf(rules: Rules): number[] {
  return rules.isStrict ? [rules.format, STRICT_FLAG] : [rules.format];
}

export function rulesOf(flags: number[]): Rules {
  if (!flags.every((flag) => KNOWN_FLAGS.includes(flag))) {
    throw new UsageError("a newer SDK has written this history: upgrade the package raftoral");
  }
  if (!flags.includes(FORMAT_2.format)) return FORMAT_1;
  return flags.includes(STRICT_FLAG) ? STRICT : FORMAT_2;
}
