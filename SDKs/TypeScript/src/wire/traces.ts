// OpenTelemetry: each attempt is a span below the span that has started its run.

import type { Attempt } from "../types";
import { TRACE_HEADER } from "./codec";
import type { Header } from "./schema";
import { encodingOf, put, take } from "./values";

const STATUS_ERROR = 2;

interface Span {
  recordException(error: unknown): void;
  setStatus(status: { code: number }): void;
  end(): void;
}

/** The parts of `@opentelemetry/api` 1 that are used. */
export interface Tracing {
  ROOT_CONTEXT: object;
  context: { active(): object };
  propagation: { inject(context: object, carrier: object): void; extract(context: object, carrier: unknown): object };
  trace: {
    getTracer(name: string): { startActiveSpan<T>(name: string, options: object, parent: object, body: (span: Span) => T): T };
  };
}

export function traceHeader(api: Tracing): Header {
  const carrier = {};
  api.propagation.inject(api.context.active(), carrier);
  return { fields: { [TRACE_HEADER]: put(carrier) } };
}

/** A tracer that throws fails the attempt. */
export async function traced(api: Tracing, header: Header, attempt: Attempt, next: () => Promise<unknown>): Promise<unknown> {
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
