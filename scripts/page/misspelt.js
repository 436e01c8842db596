// The test of check-types.js, which fails unless it finds the mistake in each marked line.
import { call } from "../../Sources/2-Server/Page/files/api.js";
import { send } from "../../Sources/2-Server/Page/files/dialog.js";
import { Visit } from "../../Sources/2-Server/Page/files/visit.js";

const execution = { workflowId: "order-7", runID: "" };
const reason = () => ({ identity: "ada", raeson: "a test" });

call("GetOverview", { allNamespaces: true });
call("GetOverveiw", {}); // Refused: GetOverveiw
call("GetOverview", { allNamespace: true }); // Refused: allNamespace
new Visit().call("ListWorkflowExecutions", { query: "", pagesize: 1 }); // Refused: pagesize
send("StartWorkflowExecution", { taskQueue: { name: "orders", knid: 1 } }); // Refused: knid
send("StartWorkflowExecution", { workflowIdReusePolicy: "REJECT" }); // Refused: REJECT
send("DescribeWorkflowExecution", { execution }); // Refused: runID
send("StartBatchOperation", { executions: [1, 2].map(() => execution) }); // Refused: runID
send("TerminateWorkflowExecution", { namespace: "shop", ...reason() }); // Refused: raeson
send("TerminateWorkflowExecution", { ...(Date.now() > 0 && reason()) }); // Refused: raeson
send("TerminateWorkflowExecution", /** @type {object} */ (reason())); // Refused: object
call("GetOverview", {}).then((answer) => answer.stuckCuont); // Refused: stuckCuont

/** @type {() => Requests["StartBatchOperation"]} */
export const job = () => ({ terminationOperation: reason() }); // Refused: raeson
