// Addresses of views, and the life of one: its calls end when the user leaves it.
import { asCallError, call, Code } from "./api.js";
import { session } from "./session.js";

const POLL_MILLISECONDS = 2000;

/** The view and the parameters of the address: `#/run?id=order-7&ns=shop`. */
export function route() {
  const [, view, query] = /^#?(?:\/([a-z]*)\??)?(.*)$/s.exec(location.hash) ?? [];
  const parameters = new URLSearchParams(query);
  return { view: view || "overview", parameters, namespace: parameters.get("ns") || "default" };
}

/**
 * The address of a view, in the present namespace.
 * @param {string} view @param {Record<string, string | undefined>} values
 */
export function href(view, values = {}) {
  const all = Object.entries({ ns: route().namespace, ...values });
  const given = /** @type {string[][]} */ (all.filter(([name, value]) => value && !(name === "ns" && value === "default")));
  return `#/${view}${given.length ? "?" : ""}${new URLSearchParams(given)}`;
}

/** @param {Strings<"workflowId" | "runId" | "namespace"> | undefined} execution */
export const runHref = (execution) =>
  href("run", { id: execution?.workflowId, run: execution?.runId, ...(execution?.namespace && { ns: execution.namespace }) });

/** What all views share. */
export const shared = {
  /** @type {Overview | undefined} */
  overview: undefined,
  draw() {},
  /** @type {(error: unknown) => void} */
  report() {},
};

export const isDown = () => shared.overview?.cluster?.health === "HEALTH_DOWN";

/** Makes all polls ask at once. */
export const refresh = () => dispatchEvent(new Event("refresh"));

export class Visit {
  /** @param {boolean} isVerdict it continues without a majority, and in a hidden tab, whose title shows it */
  constructor(isVerdict = false) {
    const { parameters, namespace } = route();
    this.parameters = parameters;
    this.namespace = namespace;
    this.isVerdict = isVerdict;
    this.controller = new AbortController();
    /**
     * The last error of each poll.
     * @type {Map<unknown, import("./api.js").CallError>}
     */
    this.errors = new Map();
    this.title = "";
  }

  get error() {
    return [...this.errors.values()].at(0);
  }

  /** @param {string} name */
  parameter(name) {
    return this.parameters.get(name) ?? "";
  }

  /** @template {NamespaceMethod} Method @param {Method} method @param {Requests[Method]} request @param {number} [seconds] */
  call(method, request = {}, seconds) {
    return call(method, { namespace: this.namespace, ...request }, { signal: this.controller.signal, seconds });
  }

  /**
   * Loads again and again. A slow load is repeated less often, so that an open page costs the cluster little.
   * @param {() => Promise<"at once" | "done" | void>} load
   */
  async poll(load) {
    const { signal } = this.controller;
    while (!signal.aborted) {
      const began = performance.now();
      let wake = () => {};
      const woken = new Promise((resolve) => (wake = () => resolve(undefined)));
      addEventListener("refresh", wake);
      let next;
      if (this.isVerdict || !(document.hidden || isDown())) {
        try {
          next = await load();
          this.errors.delete(load);
        } catch (error) {
          this.errors.set(load, asCallError(error));
        }
        shared.draw();
      }
      // Nodes log each refusal, and a sign-in starts new polls anyway.
      const awaitsSignIn = this.errors.get(load)?.code === Code.unauthenticated && !session().refreshToken;
      const cost = awaitsSignIn ? 60000 : this.errors.has(load) ? 0 : Math.min(30000, 5 * (performance.now() - began));
      const timer = setTimeout(wake, Math.max(cost, POLL_MILLISECONDS * (document.hidden ? 5 : 1)));
      if (!next) await woken;
      clearTimeout(timer);
      removeEventListener("refresh", wake);
      if (next === "done") return;
    }
  }
}
