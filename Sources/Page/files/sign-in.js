// Asks for a token, or for a namespace that the token may read.
import { Code, token } from "./api.js";
import { h } from "./dom.js";
import { href, route } from "./visit.js";

/** @param {import("./api.js").CallError | undefined} refusal @param {(token: string) => void} useToken */
export function signIn(refusal, useToken) {
  const { view, parameters, namespace } = route();
  const isMissing = refusal?.code === Code.notFound;
  /** @param {Event} event */
  function onsubmit(event) {
    event.preventDefault();
    const form = new FormData(/** @type {HTMLFormElement} */ (event.target));
    history.replaceState(null, "", href(view, { ...Object.fromEntries(parameters), ns: String(form.get("namespace")).trim() }));
    useToken(String(form.get("token") || token()));
  }
  return h("form.sign-in", { onsubmit },
    h("h1", { id: refusal ? undefined : "dialog-title" }, isMissing ? "Choose a namespace" : "Sign in"),
    refusal && (token() || isMissing) && h("p.notice.failed", { role: "alert" }, refusal.message),
    !isMissing && [
      h("p.muted", "Paste a token of the cluster's access file. It stays in this tab until you close it."),
      h("label", "Token", h("input", { name: "token", type: "password", autocomplete: "off", autofocus: true, required: !token() })),
    ],
    h("label", "Namespace", h("input", { name: "namespace", value: namespace, spellcheck: "false" })),
    h("div.buttons", h("button.primary", isMissing ? "Open" : "Sign in")));
}
