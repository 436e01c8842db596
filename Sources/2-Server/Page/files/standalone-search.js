// The search box and the time range above the lists of standalone activities and standalone Nexus operations.
import { h } from "./dom.js";
import { and, quote } from "./format.js";
import { RunList } from "./list-data.js";
import { listHref, rangeMenu, submitted } from "./list-options.js";

/** @param {string} text a filter, or the start of an id @param {string} idAttribute @param {string} example of a filter */
export function standaloneSearch(text, idAttribute, example) {
  // The text and the range mean the same as in the list of workflows.
  const { isSearch, range } = new RunList(text, "");
  const onsubmit = submitted(({ q }) => (location.hash = listHref({ q })));
  const placeholder = `The start of an id, or a filter: ${example}`;
  return {
    query: and(isSearch ? `${idAttribute} STARTS_WITH ${quote(text)}` : text, range),
    finder: () => h("div.finder",
      h("form", { role: "search", onsubmit }, h("input", { type: "search", name: "q", value: text, "aria-label": "Filter", placeholder })),
      rangeMenu()),
  };
}
