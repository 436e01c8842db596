// What the back button returns to: the scroll position, the row with the focus, and what the view had loaded.
import { randomId } from "./api.js";

const PLACE_COUNT_MAX = 30;
/** @type {Map<string, Place>} */
const places = new Map();
/** @type {Place} */
let place = { scroll: 0, kept: new Map() };
let isRestoring = false;

/** Switches to the place of the current entry in the browser's history. It must run while the old view is still drawn. */
export function enterPlace() {
  if (!isRestoring) place.scroll = scrollY;
  const key = history.state ?? randomId(8);
  history.replaceState(key, "");
  place = places.get(key) ?? { scroll: 0, kept: new Map() };
  places.delete(key);
  places.set(key, place);
  if (places.size > PLACE_COUNT_MAX) places.delete([...places.keys()][0]);
  isRestoring = true;
}

/** The next person must not see what this one has loaded. */
export const forgetPlaces = () => places.clear();

/**
 * The value that the view had when the user left this place, or else the initial one.
 * @template Value @param {string} name @param {Value} initial @returns {Value}
 */
export function kept(name, initial) {
  if (!place.kept.has(name)) place.kept.set(name, initial);
  return /** @type {Value} */ (place.kept.get(name));
}

/** Runs after each drawing, because a view reaches its height only with its answers. */
export function restorePlace() {
  if (!isRestoring) return;
  const link = place.link && document.querySelector(`main a[href="${CSS.escape(place.link)}"]`);
  if (link instanceof HTMLElement) link.focus({ preventScroll: true });
  scrollTo(0, place.scroll);
  isRestoring = link === null || Math.abs(scrollY - place.scroll) > 1;
  // A row that has gone must not pin the scroll position.
  if (document.querySelector("main tbody, main li")) isRestoring &&= place.scroll - scrollY > 1;
}

history.scrollRestoration = "manual";
for (const type of ["wheel", "pointerdown", "keydown"]) addEventListener(type, () => (isRestoring = false), { capture: true });
// Safari does not focus a link on a click.
for (const type of ["click", "focusin"]) {
  addEventListener(type, ({ target }) => {
    const link = target instanceof Element && target.closest("main :is(tbody, li) a")?.getAttribute("href");
    if (link) place.link = link;
  });
}
