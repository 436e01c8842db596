// Finds the large values that a replay needs.

import { EventType, type HistoryEvent } from "./schema";
import { Found } from "./transfers";

// With more bytes in the store, a run is advised to continue as new. Replays depend on this number, so it must not change.
const LONG_BYTE_COUNT = 256 << 20;

/** Also adds the advice to the events, because the server sees only the size of the references. */
export function survey(events: HistoryEvent[], earlierByteCount = 0): Found {
  const found = new Found();
  for (const event of events) {
    if (event.eventType === EventType.WORKFLOW_EXECUTION_STARTED) {
      // No function reads the outcome of a schedule's former run, whose objects may be gone.
      const { input, header } = event.workflowExecutionStartedEventAttributes;
      found.add("Payloads", input).add("Header", header);
    } else if (event.eventType !== EventType.WORKFLOW_TASK_STARTED) {
      found.add("HistoryEvent", event);
    } else if (earlierByteCount + found.byteCount > LONG_BYTE_COUNT) {
      event.workflowTaskStartedEventAttributes.suggestContinueAsNew = true;
    }
  }
  return found;
}
