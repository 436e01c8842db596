// The dialog in which every action is confirmed. It shows the command line that does the same.
import { asCallError, call, Code, grpcTarget, randomId, encodeInputs } from "./api.js";
import { codecOf } from "./codec.js";
import { find, h, render } from "./dom.js";
import { shellWord } from "./format.js";
import { button, copyable } from "./parts.js";
import { refresh, route, shared } from "./visit.js";

const dialog = /** @type {HTMLDialogElement} */ (find("dialog"));
/** @type {(() => Child) | undefined} */
let content;
let toastTimer = 0;
let submittedFrom = "";

export const drawDialog = () => render(dialog, dialog.open && content?.());
export const closeDialog = () => dialog.close();

/**
 * Shows what an action has made, unless the user has gone elsewhere before its response came.
 * @param {string} hash
 */
export function showOutcome(hash) {
  if (location.hash === submittedFrom) location.hash = hash;
}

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
 * @template {keyof Calls} Method @param {Method} method @param {Requests[Method]} request
 */
export async function send(method, request) {
  const namespace = Reflect.get(request, "namespace") || route().namespace;
  await encodeInputs(request, namespace);
  return call(method, { ...request, namespace }, { seconds: 70 });
}

/** Says why no command does the same as a dialog. Unlike other errors, it is no mistake of the user. */
export class NoCommand extends Error {}

/** @param {string} program with its subcommands @param {Flags} flags @param {...string} names the arguments */
export function command(program, flags, ...names) {
  const namespace = String(flags.namespace || route().namespace);
  if (codecOf(namespace) && [flags.input, flags.result, flags.memo, flags.summary, flags.details].flat().some(Boolean)) {
    throw new NoCommand("The codec server encodes what you enter here. A raftoral command would send it unencoded.");
  }
  // Some commands keep only the last of several --input.
  if ([flags.input].flat().length > 1) flags = { ...flags, input: undefined, arg: flags.input };
  const all = { ...flags, namespace: namespace !== "default" && namespace, ...grpcTarget() };
  const options = Object.entries(all).flatMap(([flag, values]) => [values || []].flat().map((value) =>
    (value === true ? `--${flag}` : `--${flag}${value.startsWith("-") ? "=" : " "}${shellWord(value)}`)));
  const words = names.map(shellWord);
  const rest = names.some((name) => name.startsWith("-")) ? [...options, "--", ...words] : [...words, ...options];
  return [program, ...rest].filter(Boolean).join(" ");
}

/** @param {string} [namespace] */
function mayOperate(namespace) {
  const role = (shared.overview?.summary?.namespaces?.find(({ name }) => name === namespace) ?? shared.overview)?.role;
  return ["operator", "admin"].includes(role ?? "");
}

const MISSING_ROLE = "Needs the role operator";

/**
 * A button for an action of operators. Others can open it, too, and see its command line.
 * @param {string} label @param {() => unknown} open @param {string} kind its class @param {string} [namespace] if not the selected one
 */
export const actionButton = (label, open, kind = "", namespace) =>
  button(label, open, mayOperate(namespace) ? { key: label, class: kind } : { key: label, class: "locked", title: MISSING_ROLE });

/** @param {Field} field @param {string} value @param {(value: string) => void} set */
function control({ name, hint, help, isOptional, isJSON, isLines, isCheck, isTime, choices, suggestions }, value, set) {
  /** @param {{target: HTMLInputElement}} event */
  const oninput = ({ target }) => set(!isCheck ? target.value : target.checked ? "yes" : "");
  const common = { name, oninput, id: `field-${name}`, "aria-describedby": help && `${name}-help` };
  const props = { ...common, value, required: !isOptional, placeholder: hint, spellcheck: "false" };
  /** @param {string[]} choice */
  const option = ([key, text]) => h("option", { key, value: key }, text);
  if (isCheck) return h("input", { ...common, type: "checkbox", checked: Boolean(value) });
  if (choices) return h("select", { ...common, value }, choices.map(option));
  if (isJSON || isLines) return h("textarea", { ...props, rows: Math.min(8, Math.max(2, value.split("\n").length)) });
  if (isTime) return h("input", { type: "datetime-local", step: 1, max: "9999-12-31T23:59", ...props });
  return [h("input", { ...props, autocomplete: "off", list: suggestions && `${name}-list` }),
    suggestions && h("datalist", { id: `${name}-list` }, suggestions().map((key) => option([key])))];
}

/** @param {Field[]} fields @param {Values} values @param {() => void} changed */
const fieldGrid = (fields, values, changed) => h("div.fields", fields.map((field) => {
  const { name, help, examples, isCheck } = field;
  /** @param {string} value */
  function set(value) {
    values[name] = value;
    changed();
  }
  const isMarked = field.isOptional && !field.section && !isCheck && !field.isHalf;
  return h("div.field", { key: name, class: isCheck ? "check" : field.isHalf && "half" },
    h("label", { for: `field-${name}` }, field.label, isMarked && h("span.muted", " optional")), control(field, values[name], set),
    examples && h("div.examples", examples.map(([value, text]) => button(text, () => set(value)))),
    help && h("p.help", { id: `${name}-help` }, help));
}));

/**
 * A folded section names the fields that have a value, so that nothing is sent unseen.
 * @param {Field[]} all @param {Values} values @param {() => void} changed
 */
function sections(all, values, changed) {
  const shown = all.filter((field) => field.isShown?.(values) ?? true);
  return [...new Set(shown.map((field) => field.section))].map((key) => {
    const fields = shown.filter((field) => field.section === key);
    const filled = fields.filter((field) => values[field.name]).map((field) => field.label).join(", ");
    const grid = fieldGrid(fields, values, changed);
    return key ? h("details.section", { key }, h("summary", key, " ", h("span.muted", filled)), grid) : grid;
  });
}

/** @param {Action} action */
export function openAction(action) {
  const fields = action.fields ?? [];
  const values = Object.fromEntries(fields.map((field) => [field.name, field.value ?? field.choices?.[0]?.[0] ?? ""]));
  // The same values keep their request id, so that a second try after a timeout does not act twice.
  let requestId = randomId();
  let isBusy = false;
  let problem = "";
  /** @type {Child} */
  let answer;

  // The dialog of an update stays open with its result, and a second Enter must not send a second update.
  const isDone = () => Boolean(answer) && !action.isReading;

  async function submit() {
    if (isBusy || isDone()) return;
    [isBusy, problem, answer] = [true, "", undefined];
    submittedFrom = location.hash;
    drawDialog();
    try {
      const outcome = await action.perform({ ...values }, requestId);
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
    dialog.querySelector("[role=alert], .answer")?.scrollIntoView({ block: "center" });
  }

  function commandLine() {
    try {
      return h("div.command", h("span.muted", "The same in a terminal"), copyable(action.command(values, requestId)));
    } catch (error) {
      const { message } = asCallError(error);
      return message !== problem && h("p", { class: error instanceof NoCommand ? "muted" : "stuck" }, message);
    }
  }

  function view() {
    const isAllowed = action.isReading || mayOperate(action.namespace);
    /** @param {Event} event */
    const onsubmit = (event) => {
      event.preventDefault();
      submit();
    };
    const changed = () => {
      [requestId, problem] = [randomId(), ""];
      if (isDone()) answer = undefined;
      drawDialog();
    };
    return h("form", { onsubmit }, h("h2", { id: "dialog-title" }, action.title), action.text && h("p.muted", action.text),
      sections(fields, values, changed), action.preview?.(values), commandLine(),
      problem && h("p.notice.failed", { role: "alert" }, problem), answer && h("div.answer", { role: "status" }, answer),
      h("div.buttons", button("Close", closeDialog, { autofocus: !fields.length }), isDone() && button("Again…", changed),
        h("button.primary", { class: action.isFinal && "final", disabled: !isAllowed || isDone() || action.isReady?.() === false },
          !isAllowed ? MISSING_ROLE : isBusy ? "Waiting…" : action.verb)));
  }

  showDialog(view);
  if (action.isImmediate) submit();
}
