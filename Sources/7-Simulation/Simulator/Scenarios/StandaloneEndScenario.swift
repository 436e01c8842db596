import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Of 3 standalone activities and 3 standalone Nexus operations that have begun, an operator cancels, terminates and deletes one each.
enum StandaloneEndScenario {
    static let rule = "a standalone activity or operation ends as its operator asks"

    static func write(_ script: Script) {
        let ids = (cancelled: "\(script.name)-c", terminated: "\(script.name)-t", deleted: "\(script.name)-d")
        endActivities(ids, script)
        endOperations(ids, script)
    }

    private typealias IDs = (cancelled: String, terminated: String, deleted: String)

    private static func endActivities(_ ids: IDs, _ script: Script) {
        var runID = ""
        script.serveActivities(on: script.name, script.client.heartbeatUntilCancelled)
        for id in [ids.cancelled, ids.terminated, ids.deleted] {
            script.call(Temporal.ScheduleActivityTaskCommandAttributes(retried: id, queue: script.name).standalone) {
                runID = $0.runID
            }
        }
        // Each request is sent twice, as by a client that has lost the answer.
        for _ in 1...2 {
            script.call(
                Temporal.RequestCancelActivityExecutionRequest(
                    namespace: "default", activityID: ids.cancelled, requestID: "cancel"))
            script.call(
                Temporal.TerminateActivityExecutionRequest(
                    namespace: "default", activityID: ids.terminated, requestID: "terminate"))
        }
        script.call(
            Temporal.DeleteActivityExecutionRequest(namespace: "default", activityID: ids.deleted, runID: runID),
            repeated: .notFound)
        // An attempt whose worker is cut off times out instead.
        script.wait(for: ids.cancelled, activityToBe: script.client.isCalm ? [.canceled] : [.canceled, .timedOut])
        script.wait(for: ids.terminated, activityToBe: [.terminated])
        script.expectRefusal(
            of: Temporal.DescribeActivityExecutionRequest(namespace: "default", activityID: ids.deleted, runID: runID),
            with: .notFound)
    }

    private static func endOperations(_ ids: IDs, _ script: Script) {
        var (runID, cancelled) = ("", Set<String>())
        func describe(_ id: String, runID: String = "") -> Temporal.DescribeNexusOperationExecutionRequest {
            .init(namespace: "default", operationID: id, runID: runID)
        }
        script.createEndpoint()
        script.serveOperations(on: script.name) { cancelled.insert($0) }
        for id in [ids.cancelled, ids.terminated, ids.deleted] {
            script.call(script.startOperation(id)) { runID = $0.runID }
        }
        for _ in 1...2 {
            script.call(
                Temporal.RequestCancelNexusOperationExecutionRequest(
                    namespace: "default", operationID: ids.cancelled, requestID: "cancel"))
        }
        script.wait(for: "a request to cancel at the handler") { cancelled.contains(ids.cancelled) }
        for id in [ids.terminated, ids.terminated, ids.cancelled] {
            script.call(script.terminateOperation(id))
            script.call(describe(id)) { script.require($0.info?.status == .terminated, "\(id) is not terminated") }
        }
        script.call(
            Temporal.DeleteNexusOperationExecutionRequest(namespace: "default", operationID: ids.deleted, runID: runID),
            repeated: .notFound)
        script.expectRefusal(of: describe(ids.deleted, runID: runID), with: .notFound)
        script.run { script.require(cancelled.count == 1, "the handler has to cancel \(cancelled.sorted())") }
    }
}

extension Script {
    func wait(for id: String, activityToBe statuses: @autoclosure @escaping () -> [Temporal.ActivityExecutionStatus]) {
        let request = Temporal.DescribeActivityExecutionRequest(namespace: "default", activityID: id)
        wait(for: "the end of activity \(id)", asking: request) { statuses().contains($0.info?.status ?? .running) }
    }

    func startOperation(_ id: String) -> Temporal.StartNexusOperationExecutionRequest {
        .init(namespace: "default", requestID: id, operationID: id, endpoint: name, service: "scenario", operation: id)
    }

    func terminateOperation(_ id: String) -> Temporal.TerminateNexusOperationExecutionRequest {
        .init(namespace: "default", operationID: id, requestID: "terminate")
    }
}

extension Temporal.ScheduleActivityTaskCommandAttributes {
    /// Starts the same activity without a workflow.
    var standalone: Temporal.StartActivityExecutionRequest {
        .init(
            namespace: "default", requestID: activityID, activityID: activityID, activityType: activityType,
            taskQueue: taskQueue, startToCloseTimeout: startToCloseTimeout, heartbeatTimeout: heartbeatTimeout,
            retryPolicy: retryPolicy)
    }
}
