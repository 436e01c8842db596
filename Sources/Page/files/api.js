// Calls of the node that served the page, and the caller's token.

export const Code = { invalid: 3, deadline: 4, notFound: 5, denied: 7, unavailable: 14, unauthenticated: 16 };
const DIAGNOSIS = ["GetOverview", "GetWaits", "ListQueues", "ResendCallbacks"];
/** The task queue of Swift workflows. */
export const FUNCTION_QUEUE = "raftoral/functions";

export class CallError extends Error {
  /** @param {number} code of gRPC @param {string} message */
  constructor(code, message) {
    super(message);
    this.code = code;
  }
}

/** @param {unknown} error */
export const asCallError = (error) =>
  error instanceof CallError ? error : new CallError(2, error instanceof Error ? error.message : String(error));

export const token = () => sessionStorage.getItem("token") ?? "";

/** @param {string} text empty: sign out */
export const setToken = (text) => sessionStorage.setItem("token", text.trim());

/** @param {keyof Calls} method */
export function urlOf(method) {
  const service = DIAGNOSIS.includes(method) ? "raftoral.DiagnosisService"
    : method === "ListNexusEndpoints" ? "temporal.api.operatorservice.v1.OperatorService"
      : "temporal.api.workflowservice.v1.WorkflowService";
  return new URL(`api/rpc/${service}/${method}`, location.href).href;
}

/**
 * Payloads travel as bytes, because JavaScript would round their 64-bit integers.
 * @template {keyof Calls} Method
 * @param {Method} method @param {object} request @param {{signal?: AbortSignal, seconds?: number}} options
 * @returns {Promise<Calls[Method]>}
 */
export async function call(method, request, { signal, seconds = 30 } = {}) {
  if (/[^ -~]/.test(token())) throw new CallError(Code.unauthenticated, "The token has a character that no token has.");
  const controller = new AbortController();
  const abort = () => controller.abort();
  const timer = setTimeout(abort, seconds * 1000);
  signal?.addEventListener("abort", abort);
  if (signal?.aborted) abort();
  try {
    const response = await fetch(`${urlOf(method)}?noPayloadShorthand`, {
      method: "POST",
      headers: { "Content-Type": "application/json", ...(token() && { Authorization: `Bearer ${token()}` }) },
      body: JSON.stringify(request),
      signal: controller.signal,
    });
    if (response.ok) return await response.json();
    const status = await response.json().catch(() => ({}));
    throw new CallError(status.code ?? Code.unavailable, status.message ?? `${location.host} answers HTTP ${response.status}.`);
  } catch (error) {
    if (error instanceof CallError) throw error;
    if (controller.signal.aborted) throw new CallError(Code.deadline, `${location.host} has not answered in ${seconds} s.`);
    throw new CallError(Code.unavailable, `${location.host} does not answer.`);
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
  }
}

/** `crypto.randomUUID` needs HTTPS. */
export const randomId = (byteCount = 16) =>
  [...crypto.getRandomValues(new Uint8Array(byteCount))].map((byte) => byte.toString(16).padStart(2, "0")).join("");
