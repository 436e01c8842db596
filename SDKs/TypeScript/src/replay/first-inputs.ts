// A node cannot compare two requests under one id if a codec has encoded them. So it gives the later caller the first input.

import { isDeepStrictEqual } from "node:util";
import { comparable } from "../values/rules";
import { FIRST_INPUT_PREFIX } from "../wire/names";
import type { Header, Payload, Payloads } from "../wire/schema";

function areEqual(one: Payload, other: Payload): boolean {
  try {
    return isDeepStrictEqual(comparable(one), comparable(other));
  } catch {
    // Another SDK has written an encoding that this one cannot have sent.
    return false;
  }
}

/** `header` is that of the event which says that the child or the call has started. */
export function isOtherRequest({ fields }: Header, { payloads }: Payloads): boolean {
  const first: Payload[] = [];
  while (fields[FIRST_INPUT_PREFIX + first.length]) first.push(fields[FIRST_INPUT_PREFIX + first.length]);
  if (!first.length) return false;
  return first.length !== payloads.length || !first.every((payload, index) => areEqual(payload, payloads[index]));
}
