// Views describe what they show with `h`, and `render` changes only what differs. So a refresh keeps focus, selection and
// scroll position. Strings become text nodes: nothing here parses markup.

/** @type {WeakMap<Node, {key: string, props: Props}>} */
const rendered = new WeakMap();

/**
 * @param {string} selector a tag with its classes: `td.number`
 * @param {...(Props | Child)} rest attributes and handlers may come first. `key` identifies a row; the children of a `steady`
 *   element keep their places while the pointer is over it
 * @returns {Tag}
 */
export function h(selector, ...rest) {
  const [first] = rest;
  const hasProps = first && typeof first === "object" && !Array.isArray(first) && !("selector" in first);
  return { selector, props: hasProps ? /** @type {Props} */ (rest.shift()) : {}, children: /** @type {Child[]} */ (rest) };
}

/** @param {Element} root @param {Child} content */
export function render(root, content) {
  const focused = document.activeElement;
  patch(root, [content], false);
  // An element that moves loses the focus.
  if (focused instanceof HTMLElement && focused !== document.activeElement) focused.focus({ preventScroll: true });
}

/**
 * Shows the characters that would change the direction in which the rest of a sentence is read.
 * @param {string} text
 */
const escapeDirections = (text) => text.replace(/[\u202a-\u202e\u2066-\u2069]/g, (mark) => `\\u${mark.charCodeAt(0).toString(16)}`);

/** @param {Child} child @returns {(Tag | string)[]} */
const flatten = (child) =>
  (Array.isArray(child) ? child.flatMap(flatten) : !child ? [] : [typeof child === "string" ? escapeDirections(child) : child]);

/** @param {Element} parent @param {Child[]} children @param {boolean} isHeld */
function patch(parent, children, isHeld) {
  const unused = new Map([...parent.childNodes].map((node) => [rendered.get(node)?.key, node]));
  /** @type {Map<string, number>} */
  const counts = new Map();
  const nodes = flatten(children).map((child) => {
    const isText = typeof child === "string";
    const name = isText ? "" : `${child.selector} ${child.props.key ?? ""}`;
    counts.set(name, (counts.get(name) ?? 0) + 1);
    const key = `${counts.get(name)} ${name}`;
    const node = unused.get(key) ?? (isText ? new Text() : document.createElement(child.selector.split(".")[0]));
    unused.delete(key);
    if (!isText) update(/** @type {HTMLElement} */ (node), child);
    else if (node.nodeValue !== child) node.nodeValue = child;
    rendered.set(node, { key, props: isText ? {} : child.props });
    return node;
  });
  if (isHeld) {
    for (const node of unused.values()) if (node instanceof Element) node.classList.add("gone");
    parent.append(...nodes.filter((node) => !node.parentNode));
    return;
  }
  for (const node of unused.values()) node.remove();
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

/** @param {HTMLElement} element @param {Tag} tag */
function update(element, { selector, props, children }) {
  const before = rendered.get(element)?.props ?? {};
  patch(element, children, Boolean(props.steady) && matchMedia("(hover)").matches && element.matches(":hover"));
  const classes = [...selector.split(".").slice(1), props.class || ""].join(" ").trim();
  if (element.className !== classes) element.className = classes;
  for (const name of Object.keys({ ...before, ...props })) {
    const value = props[name];
    if (name === "key" || name === "class" || name === "steady") continue;
    if (name === "checked" || name.startsWith("on")) Reflect.set(element, name, value ?? null);
    else if (value === before[name]) continue;
    else if (name === "value") Reflect.set(element, name, value ?? "");
    else if (name.startsWith("--")) element.style.setProperty(name, String(value ?? ""));
    else if (value === undefined || value === false) element.removeAttribute(name);
    else element.setAttribute(name, value === true ? "" : String(value));
  }
}

/**
 * An element that index.html has.
 * @param {string} selector
 */
export const find = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));
