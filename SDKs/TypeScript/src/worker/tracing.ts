// OpenTelemetry: each attempt is a span below the span that has started its run.

import type { Attempt } from "../types";
import { TRACE_HEADER } from "../wire/codec";
import type { Header } from "../wire/schema";
import type { Tracing } from "../wire/traces";
import { encodingOf, take } from "../wire/values";

const STATUS_ERROR = 2;

export function traced(api: Tracing, header: Header, attempt: Attempt, next: () => Promise<unknown>): Promise<unknown> {
  const payload = header.fields[TRACE_HEADER];
  const parent = api.propagation.extract(api.ROOT_CONTEXT, payload && encodingOf(payload) === "json/plain" ? take(payload) : {});
  const attributes = { "raftoral.workflow_id": attempt.workflowId, "raftoral.attempt": attempt.number };
  return api.trace.getTracer("raftoral").startActiveSpan(attempt.name, { attributes }, parent, async (span) => {
    try {
      return await next();
    } catch (error) {
      span.recordException(error);
      span.setStatus({ code: STATUS_ERROR });
      throw error;
    } finally {
      span.end();
    }
  });
}
