// Why payloads are not readable.
import { codecOf, codecState } from "./codec.js";
import { h } from "./dom.js";
import { button } from "./parts.js";
import { route } from "./visit.js";

export function codecNotice() {
  if (codecState.problem) {
    return h("div.notice.stuck", { key: "codec", role: "status" },
      h("div", h("strong", "Some payloads could not be decoded"), h("p", codecState.problem)),
      h("div.buttons", button("Try again", codecState.retry)));
  }
  return codecState.hasEncrypted && !codecOf(route().namespace) && h("p.notice", { key: "codec" },
    "Some payloads are encrypted. To read them here, run a codec server and start the nodes with ",
    h("code", "--ui-codec-endpoint URL"), ".");
}
