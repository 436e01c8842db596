// Changing which version of a deployment gets the work.
import { identity } from "./actions.js";
import { asCallError, call, Code } from "./api.js";
import { command, drawDialog, openAction, send } from "./dialog.js";
import { h } from "./dom.js";
import { labeled, number } from "./form.js";
import { clip, moment } from "./format.js";
import { facts, state } from "./parts.js";
import { refresh, route } from "./visit.js";

/** @typedef {Calls["DescribeWorkerDeployment"]} Deployment */
/** @typedef {{current: string, ramping?: string, percent?: number}} Routing An empty build id stands for unversioned workers. */

/** @type {Field} */
const FORCE = { name: "force", label: "Continue even if this version lacks a task queue that is in use", isCheck: true };
const CHECKED_QUEUE_COUNT_MAX = 5;
const PINNED = "Pinned workflows stay on their version.";

/** @param {string} build */
export const buildText = (build) => (build ? `version ${build}` : "unversioned workers");

/** @param {Temporal.deployment.RoutingConfig} config @returns {Routing} */
export const routingOf = (config = {}) => ({
  current: config.currentDeploymentVersion?.buildId ?? "",
  ramping: config.rampingVersion ? config.rampingDeploymentVersion?.buildId ?? "" : undefined,
  percent: config.rampingVersionPercentage ?? 0,
});

/** @param {number} percent */
export const percentText = (percent) => `${Number(percent.toFixed(3))} %`;

/** @param {Routing} routing */
export const routingText = ({ current, ramping, percent = 0 }) => (ramping === undefined || ramping === current
  ? `100 % to ${buildText(current)}`
  : `${percentText(100 - percent)} to ${buildText(current)}, ${percentText(percent)} to ${buildText(ramping)}`);

/**
 * The builds that were current before, the latest first.
 * @param {Deployment} deployment
 */
const formerBuilds = ({ workerDeploymentInfo: info }) => (info?.versionSummaries ?? [])
  .filter((version) => version.lastCurrentTime && version.status !== "WORKER_DEPLOYMENT_VERSION_STATUS_CURRENT")
  .sort((a, b) => moment(b.lastCurrentTime) - moment(a.lastCurrentTime)).map((version) => version.deploymentVersion?.buildId ?? "");

/**
 * The node accepts a version whose workers have stopped, and its workflows then wait. That is likely in a rollback.
 * @param {string} deploymentName @param {string} buildId
 */
async function workerWarning(deploymentName, buildId) {
  if (!buildId) return "New workflows will wait unless workers without a version are running.";
  const { namespace } = route();
  const version = await call("DescribeWorkerDeploymentVersion", { namespace, deploymentVersion: { deploymentName, buildId } });
  const queues = version.versionTaskQueues ?? [];
  for (const { name, type } of queues.slice(0, CHECKED_QUEUE_COUNT_MAX)) {
    const { pollers } = await call("DescribeTaskQueue", { namespace, taskQueue: { name }, taskQueueType: type });
    if (pollers?.some(({ deploymentOptions: own }) => own?.deploymentName === deploymentName && own.buildId === buildId)) continue;
    return `No worker of version ${buildId} has polled the queue ${name} recently. Start one first, or its tasks will wait.`;
  }
  return queues.length ? "" : `No worker of version ${buildId} has polled yet. Start one first.`;
}

/** @param {unknown} error @param {{deploymentName?: string, conflictToken?: string}} request */
async function explainConflict(error, { deploymentName, conflictToken }) {
  if (asCallError(error).code !== Code.precondition) throw error;
  const now = await call("DescribeWorkerDeployment", { namespace: route().namespace, deploymentName });
  if (now.conflictToken === conflictToken) throw error;
  refresh();
  throw new Error("Nothing was changed, because the deployment changed after you opened this dialog. Close it and check the versions.");
}

/**
 * @param {Deployment} deployment @param {Pick<Action, "title" | "text" | "verb" | "fields">} action
 * @param {(values: Values) => Partial<Routing>} change either the current version, or the ramp
 */
function reroute({ workerDeploymentInfo: info = {}, conflictToken }, action, change) {
  const { name: deploymentName = "", managerIdentity: manager } = info;
  const before = routingOf(info.routingConfig);
  const override = { name: "manager", label: `Act as its manager, ${manager}`, isCheck: true, help: "The manager may undo your change." };
  /** @type {Map<string, string>} */
  const warnings = new Map();

  /** @param {Partial<Routing>} changed */
  function outcome(changed) {
    const build = changed.current ?? changed.ramping ?? before.current;
    if (!warnings.has(build)) {
      warnings.set(build, "");
      workerWarning(deploymentName, build).catch(() => "Check that the workers of this version are running.")
        .then((text) => warnings.set(build, text)).then(drawDialog);
    }
    return [h("div.preview", facts({ Now: routingText(before), Afterwards: routingText({ ...before, ...changed }) })),
      warnings.get(build) && h("p.stuck", state("stuck"), warnings.get(build))];
  }

  openAction({
    ...action,
    fields: [...(action.fields ?? []), ...(manager ? [override] : [])],
    preview(values) {
      try {
        return outcome(change(values));
      } catch {
        // The mistake is shown in place of the command.
        return null;
      }
    },
    command(values) {
      const { current, ramping, percent } = change(values);
      const build = current ?? ramping;
      return command(`raftoral deployment ${current === undefined ? "ramp" : "set-current"}`, {
        build, unversioned: build === "", percent: percent?.toString(), end: build === undefined,
        force: Boolean(values.force), identity: values.manager && manager,
      }, deploymentName);
    },
    async perform(values) {
      if (manager && !values.manager) throw new Error(`${manager} manages this deployment. Change it there, or act as its manager.`);
      const { current, ramping, percent } = change(values);
      const force = Boolean(values.force);
      /** @type {Requests["SetWorkerDeploymentCurrentVersion"]} */
      const request = {
        deploymentName, conflictToken, identity: manager ?? identity, ignoreMissingTaskQueues: force, allowNoPollers: force,
      };
      await (current === undefined ? send("SetWorkerDeploymentRampingVersion", { ...request, buildId: ramping, percentage: percent })
        : send("SetWorkerDeploymentCurrentVersion", { ...request, buildId: current })).catch((error) => explainConflict(error, request));
      return `New workflows go ${routingText({ ...before, ...change(values) })}.`;
    },
  });
}

/** @param {Deployment} deployment @param {string} build */
export function ramp(deployment, build) {
  const { ramping, percent } = routingOf(deployment.workerDeploymentInfo?.routingConfig);
  const examples = [1, 5, 10, 25, 50, 100].map((share) => [String(share), percentText(share)]);
  reroute(deployment, {
    title: `Ramp version ${clip(build, 80)}`,
    text: `Sends a share of new and auto-upgrading workflows to this version. ${PINNED}`,
    verb: "Set ramp",
    fields: [{ name: "percent", label: "Percentage", value: String(ramping === build ? percent : 10), examples }, FORCE],
  }, (values) => ({
    ramping: build,
    percent: labeled("Percentage", () => number(0, 100, false).parse(values.percent.replace(/(\d)\s*%/, "$1"))) ?? 0,
  }));
}

/** @param {Deployment} deployment @param {string} build */
export const promote = (deployment, build) => reroute(deployment, {
  title: `Promote version ${clip(build, 80)}`,
  text: `Makes this the current version, which gets new and auto-upgrading workflows. ${PINNED}`,
  verb: "Make current",
  fields: [FORCE],
}, () => ({ current: build }));

/**
 * Ends the ramp if there is one, and otherwise returns to a former version.
 * @param {Deployment} deployment
 */
export function rollBack(deployment) {
  const { name = "", routingConfig } = deployment.workerDeploymentInfo ?? {};
  const title = `Roll back ${clip(name, 80)}`;
  if (routingOf(routingConfig).ramping !== undefined) {
    const text = `Ends the ramp, so that the current version gets all new and auto-upgrading workflows. ${PINNED}`;
    return reroute(deployment, { title, text, verb: "End ramp" }, () => ({ ramping: undefined }));
  }
  const choices = [...formerBuilds(deployment), ""].map((build) => [build, buildText(build)]);
  return reroute(deployment, {
    title,
    text: `Makes an earlier version current again. ${PINNED}`,
    verb: "Roll back",
    fields: [{ name: "build", label: "Version", choices }, FORCE],
  }, ({ build }) => ({ current: build }));
}
