// The workflow of worker.js. Temporal's SDK bundles this file by itself.
const { proxyActivities, proxyLocalActivities } = require("@temporalio/workflow");

/** @type {(steps: number, isLocal: boolean) => Promise<number>} */
exports.count = async function count(steps, isLocal) {
  const { next } = (isLocal ? proxyLocalActivities : proxyActivities)({ startToCloseTimeout: "1m" });
  let number = 0;
  for (let step = 0; step < steps; step++) number = await next(number);
  return number;
};
