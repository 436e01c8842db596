// The dialog in which every action is confirmed. It shows the command line that does the same.
import { asCallError, call, Code, grpcTarget, randomId, urlOf } from "./api.js";
import { find, h, render } from "./dom.js";
import { shellWord } from "./format.js";
import { button, copyable } from "./parts.js";
import { token } from "./session.js";
import { refresh, route, shared } from "./visit.js";

const dialog = /** @type {HTMLDialogElement} */ (find("dialog"));
/** @type {(() => Child) | undefined} */
let content;
let toastTimer = 0;

export const drawDialog = () => render(dialog, dialog.open && content?.());
export const closeDialog = () => dialog.close();

/** @param {() => Child} view */
export function showDialog(view) {
  content = view;
  render(dialog, null);
  render(dialog, view());
  if (!dialog.open) dialog.showModal();
}

/** @param {string} text */
export function toast(text) {
  render(find("#toast"), h("p", text));
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => render(find("#toast"), null), 5000);
}

/**
 * A call that changes something.
 * @template {keyof Calls} Method @param {Method} method @param {object} request
 */
export const send = (method, request) => call(method, { namespace: route().namespace, ...request }, { seconds: 70 });

/**
 * @param {string} program with its subcommands @param {Record<string, string | string[] | boolean | undefined>} flags
 * @param {...string} names the arguments
 */
export function command(program, flags, ...names) {
  const { namespace } = route();
  const all = { ...flags, namespace: namespace !== "default" && namespace, ...grpcTarget() };
  const options = Object.entries(all).flatMap(([flag, values]) => [values].flat().map((value) => {
    if (typeof value !== "string") return value ? `--${flag}` : "";
    return value && `--${flag}${value.startsWith("-") ? "=" : " "}${shellWord(value)}`;
  }));
  const words = names.map(shellWord);
  const rest = names.some((name) => name.startsWith("-")) ? [...options, "--", ...words] : [...words, ...options];
  return [program, ...rest].filter(Boolean).join(" ");
}

/**
 * For what no command can do.
 * @param {keyof Calls} method @param {object} request
 */
export function curl(method, request) {
  const body = shellWord(JSON.stringify({ namespace: route().namespace, ...request }));
  return `curl ${shellWord(urlOf(method))}${token() && ' -H "Authorization: Bearer $RAFTORAL_TOKEN"'} --json ${body}`;
}

const mayOperate = () => ["operator", "admin"].includes(shared.overview?.role ?? "");
const MISSING_ROLE = "Needs the role operator";

/**
 * A button for an action of operators. Others can open it, too, and see its command line.
 * @param {string} label @param {() => void} open
 */
export const actionButton = (label, open, kind = "") =>
  button(label, open, mayOperate() ? { key: label, class: kind } : { key: label, class: "locked", title: MISSING_ROLE });

/** @param {Field} field @param {Values} values @param {() => void} changed */
function input({ name, label, hint, isOptional, isJSON, choices, suggestions }, values, changed) {
  /** @param {Event} event */
  const oninput = ({ target }) => {
    values[name] = /** @type {HTMLInputElement} */ (target).value;
    changed();
  };
  const props = { name, oninput, value: values[name], required: !isOptional, placeholder: hint, spellcheck: "false" };
  /** @param {string[]} choice */
  const option = ([value, text]) => h("option", { key: value, value }, text);
  return h("label", { key: name }, h("span", label, isOptional && h("span.muted", " optional")),
    choices ? h("select", props, choices.map(option))
      : isJSON ? h("textarea", { ...props, rows: 3 }) : h("input", { ...props, autocomplete: "off", list: `${name}-list` }),
    suggestions && h("datalist", { id: `${name}-list` }, suggestions().map((value) => option([value]))));
}

/** @param {Action} action */
export function openAction(action) {
  const fields = action.fields ?? [];
  const values = Object.fromEntries(fields.map((field) => [field.name, field.value ?? field.choices?.[0][0] ?? ""]));
  // The same values keep their request id, so that a second try after a timeout does not act twice.
  let requestId = randomId();
  let isBusy = false;
  let problem = "";
  /** @type {Child} */
  let answer;

  async function submit() {
    if (isBusy) return;
    [isBusy, problem, answer] = [true, "", undefined];
    drawDialog();
    try {
      const outcome = await action.perform(values, requestId);
      requestId = randomId();
      if (typeof outcome !== "string") answer = outcome;
      else {
        if (content === view) dialog.close();
        toast(outcome);
      }
      refresh();
    } catch (thrown) {
      const { code, message } = asCallError(thrown);
      const isUncertain = !action.isReading && (code === Code.deadline || code === Code.unavailable);
      problem = message + (isUncertain ? " The action may have taken effect." : "");
      if (content !== view || !dialog.open) toast(`${action.title}: ${problem}`);
    }
    isBusy = false;
    drawDialog();
  }

  function commandLine() {
    try {
      return copyable(action.command(values, requestId));
    } catch (error) {
      return h("p.muted", asCallError(error).message);
    }
  }

  function view() {
    const isAllowed = action.isReading || mayOperate();
    /** @param {Event} event */
    const onsubmit = (event) => {
      event.preventDefault();
      submit();
    };
    const changed = () => {
      requestId = randomId();
      drawDialog();
    };
    return h("form", { onsubmit }, h("h2", { id: "dialog-title" }, action.title), action.text && h("p.muted", action.text),
      fields.map((field) => input(field, values, changed)), action.preview?.(values),
      h("div.command", h("span.muted", "The same in a terminal"), commandLine()),
      problem && h("p.notice.failed", { role: "alert" }, problem), answer && h("div.answer", { role: "status" }, answer),
      h("div.buttons", button("Close", closeDialog, { autofocus: !fields.length }),
        h("button.primary", { class: action.isFinal && "final", disabled: !isAllowed || action.isReady?.() === false },
          !isAllowed ? MISSING_ROLE : isBusy ? "Waiting…" : action.verb)));
  }

  showDialog(view);
  if (action.isImmediate) submit();
}
