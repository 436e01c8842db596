// The credentials of the person, which all tabs share. A cookie would also go to the other ports of the host.

/** The address of the web UI. One host may have several clusters under different paths. */
export const HOME = new URL(".", location.href).href;
const KEY = `raftoral ${HOME}`;
const RENEWAL_MILLISECONDS = 60000;

/** @param {string | null} text @returns {Session} */
function parse(text) {
  try {
    return JSON.parse(text ?? "") ?? {};
  } catch {
    return {};
  }
}

export const session = () => parse(localStorage.getItem(KEY));
export const token = () => session().token ?? "";

/** @param {Session} next */
export const store = (next) => localStorage.setItem(KEY, JSON.stringify(next));

/** @param {Grant} grant @param {string | undefined} id stays the same when the token is renewed */
export function storeGrant({ lifetimeSeconds = 0, ...rest }, id) {
  const expiry = Date.now() + lifetimeSeconds * 1000;
  store({ ...rest, id, expiry, renewal: expiry - Math.min(RENEWAL_MILLISECONDS, lifetimeSeconds * 500) });
}

/** @param {() => void} changed runs when another tab has signed in or out */
export const watchSession = (changed) => addEventListener("storage", ({ key, oldValue, newValue }) => {
  if (key === null || (key === KEY && parse(oldValue).id !== parse(newValue).id)) changed();
});
