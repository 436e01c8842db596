// What the web UI knows of codec servers without calling one. Only the node's document names them: nothing in a link or in the
// browser's storage can. Answers keep their stored payloads, so downloads and edits never contain decoded data.

/** @type {WeakMap<Payload, Payload>} */
export const decodings = new WeakMap();
/** @type {WeakSet<Payload>} */
export const inputs = new WeakSet();

export const codecState = {
  /** Why some payloads of the view are not decoded. */
  problem: "",
  /** The view has an encrypted payload. */
  hasEncrypted: false,
  retry() {},
  /** Shows payloads that were decoded late. */
  draw() {},
};

const elements = [.../** @type {NodeListOf<HTMLMetaElement>} */ (document.head.querySelectorAll("meta[name=codec]"))];
const ENCRYPTED = btoa("binary/encrypted");

/** @param {string} namespace @returns {CodecServer | undefined} */
export function codecOf(namespace) {
  const named = (/** @type {string} */ name) => elements.find(({ dataset }) => decodeURIComponent(dataset.namespace ?? "") === name);
  const element = named(namespace) ?? named("");
  return element && {
    namespace,
    url: element.content.replaceAll("{namespace}", encodeURIComponent(namespace)),
    passesToken: element.dataset.token === "true",
    includesCredentials: element.dataset.credentials === "true",
  };
}

/** @param {Payload} payload */
export function decoded(payload) {
  if (payload.metadata?.encoding === ENCRYPTED) codecState.hasEncrypted = true;
  return decodings.get(payload) ?? payload;
}

/**
 * Only what the user has typed is encoded. A payload that is copied from a run or a schedule is encoded already.
 * @param {Payload} payload
 */
export function markAsInput(payload) {
  inputs.add(payload);
  return payload;
}

addEventListener("hashchange", () => Object.assign(codecState, { problem: "", hasEncrypted: false }));
