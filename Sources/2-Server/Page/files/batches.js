// Batch jobs with their progress.
import { identity, REASON } from "./actions.js";
import { actionButton, command, openAction, send } from "./dialog.js";
import { h } from "./dom.js";
import { capital, clip, count, int, localTime, moment, words } from "./format.js";
import { dotted, empty, heading, id, link, muted, Pages, state, when } from "./parts.js";
import { href, refresh } from "./visit.js";

/** @param {string} jobId */
const stop = (jobId) => openAction({
  title: "Stop the batch job",
  text: "The job skips its remaining runs. Changes that it has already made are not undone.",
  verb: "Stop job",
  fields: [REASON],
  command: ({ reason }) => command("raftoral batch stop", { reason }, jobId),
  async perform({ reason }) {
    await send("StopBatchOperation", { jobId, reason, identity });
    return "The batch job is stopped.";
  },
});

/** @param {Job} job */
function row(job) {
  const { jobId = "", query } = job;
  const [total, done, failed] = [job.totalOperationCount, job.completeOperationCount, job.failureOperationCount].map(int);
  const word = words(job.state, "STATE");
  const list = /(TERMINATE|CANCEL|DELETE)_ACTIVITY/.test(job.operationType ?? "") ? "activities" : "workflows";
  // Temporal's API has no type for a job that pauses activities, or that answers paused steps.
  const title = capital(words(job.operationType, "TYPE")).replace("Update activity options", "Pause or update activities")
    .replace("Unpause activity", "Answer steps or unpause activities");
  const share = word === "completed" ? 1 : (done + failed) / (total || 1);
  return h("li.problem.job", { key: jobId },
    word === "running" ? state("open", "Running")
      : word === "failed" ? state("ended", "Stopped") : state(failed ? "failed" : "done", "Done"),
    h("div",
      h("a.summary", { href: href("batches", { job: jobId }) }, title),
      job.reason && h("p", muted("Reason: "), job.reason),
      h("p.progress", h("progress", { value: share, "aria-label": "Progress" }),
        `${count(done)} of ${count(total)} done`, failed > 0 && h("span.failed", `, ${count(failed)} failed`)),
      word === "completed" && done > 0 && /^Reset( workflow)?$/.test(title) &&
        h("p", "The new runs have started. If one fails or gets stuck again, the ", link(href("overview"), "overview"), " shows it."),
      h("p.meta", dotted(id(clip(jobId, 40)), query && id(query, href(list, { q: query })), job.identity && `by ${job.identity}`,
        `started ${localTime(moment(job.startTime))}`, when(job.startTime)))),
    h("div.buttons", word === "running" && actionButton("Stop", () => stop(jobId))));
}

/** @type {View} */
export function batches(visit) {
  visit.title = "Batch jobs";
  const only = visit.parameter("job");
  const pages = new Pages(refresh);
  /** @type {Job[] | undefined} */
  let jobs;
  visit.poll(async () => {
    const page = only ? { operationInfo: [{ jobId: only }], nextPageToken: "" }
      : await visit.call("ListBatchOperations", { pageSize: 20, nextPageToken: pages.token });
    pages.next = page.nextPageToken ?? "";
    jobs = await Promise.all((page.operationInfo ?? []).map(({ jobId }) =>
      jobs?.find((job) => job.jobId === jobId && job.closeTime) ?? visit.call("DescribeBatchOperation", { jobId })));
  });
  return () => jobs && [
    heading("Batch jobs", only && link(href("batches"), "Show all jobs")),
    jobs.length ? h("ul.problems", { steady: true }, jobs.map(row))
      : empty("No batch jobs",
        h("p", "Select ", link(href("workflows"), "workflows"), " to signal, retry, cancel, reset or terminate many at once.")),
    pages.buttons(),
  ];
}
