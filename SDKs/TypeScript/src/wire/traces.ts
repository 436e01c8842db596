// Passes the context of OpenTelemetry to a run.

import { TRACE_HEADER } from "./codec";
import type { Header } from "./schema";
import { put } from "./values";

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
