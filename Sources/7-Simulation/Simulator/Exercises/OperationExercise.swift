import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Nexus operations without a workflow end in every way. The name of an operation says what its handler and its caller do.
final class OperationExercise {
    private enum Course: String {
        /// The handler starts an activity, whose callback brings the result.
        case delegated
        case answered, retried, refused, overdue, canceled, terminated, deleted
    }

    private let client: Exercise
    private var activityRunID: String?
    private var requestIDs: [String: String] = [:]
    private var isCancelled = false

    init(_ client: Exercise) { self.client = client }

    func play() async throws {
        try await client.createEndpoint(servedBy: client)
        client.serveOperations(handle)
        client.serveActivities { [self] task in
            try note(activity: task.activityRunID)
            try await client.complete(task, with: Course.delegated.rawValue)
        }
        let courses: [Course] = [
            client.pick(.terminated, .deleted), .canceled, .delegated, client.pick(.answered, .retried),
            client.pick(.refused, .overdue),
        ]
        for course in courses { try await play(course) }
        for endpoint in try await client.send(Temporal.ListNexusEndpointsRequest(name: client.name)).endpoints {
            try await client.send(
                Temporal.DeleteNexusEndpointRequest(id: endpoint.id, version: endpoint.version), unless: .notFound)
        }
    }

    private static func payload(_ text: String) -> [UInt8] {
        NexusOutcome.firstPayload(of: Temporal.payloads(text: text))
    }

    private func play(_ course: Course) async throws {
        let (namespace, id) = (client.namespace, "\(client.name)-\(course)")
        var start = Temporal.StartNexusOperationExecutionRequest(
            namespace: namespace, requestID: id, operationID: id, endpoint: client.name, service: "exercise",
            operation: course.rawValue)
        if course == .overdue { start.scheduleToCloseTimeout = .init(seconds: 1) }
        let runID = try await client.send(start).runID
        let describe = Temporal.DescribeNexusOperationExecutionRequest(
            namespace: namespace, operationID: id, runID: runID)
        guard course != .deleted else {
            try await client.send(
                Temporal.DeleteNexusOperationExecutionRequest(namespace: namespace, operationID: id, runID: runID),
                unless: .notFound)
            return try await client.expectRefusal(of: describe, with: .notFound)
        }
        // Each request is sent twice, as by a client that has lost the answer.
        for _ in 1...2 where course == .canceled {
            try await client.send(
                Temporal.RequestCancelNexusOperationExecutionRequest(
                    namespace: namespace, operationID: id, requestID: "cancel"))
            try await client.wait(for: "a request to cancel at the handler") { isCancelled }
        }
        for _ in 1...2 where course == .canceled || course == .terminated {
            try await client.send(
                Temporal.TerminateNexusOperationExecutionRequest(
                    namespace: namespace, operationID: id, requestID: "end"))
        }
        let statuses: [Course: Temporal.NexusOperationExecutionStatus] = [
            .refused: .failed, .overdue: .timedOut, .canceled: .terminated, .terminated: .terminated,
        ]
        try await client.wait(for: "the outcome of \(id)", calmSeconds: 10) {
            let poll = Temporal.PollNexusOperationExecutionRequest(namespace: namespace, operationID: id, runID: runID)
            guard let outcome = try await client.call(poll, isPoll: true, isExpected: { _ in false }).get().outcome
            else { return false }
            let result: [UInt8]? = if case .result(let payload) = outcome { payload } else { nil }
            try client.expect(
                "the result of \(id)", result, is: statuses[course] == nil ? Self.payload(course.rawValue) : nil)
            return true
        }
        let info = try await client.send(describe).info ?? .init()
        try client.expect(id, info.status, is: statuses[course] ?? .completed)
        let milliseconds = (info.closeTime?.milliseconds ?? 0) - (info.scheduleTime?.milliseconds ?? 0)
        try client.require(course != .overdue || milliseconds >= 1_000, "\(id) times out after \(milliseconds) ms")
        try client.expect("the run of a repeated start", await client.send(start).runID, is: runID)
    }

    private func note(activity runID: String) throws {
        try client.expect("the handler's activity", runID, is: activityRunID ?? runID)
        activityRunID = runID
    }

    private func handle(_ task: Temporal.PollNexusTaskQueueResponse) async throws {
        var response = Temporal.NexusResponse(
            variant: .startOperation(.init(variant: .asyncSuccess(.init(operationToken: "token")))))
        switch task.request?.variant {
        case nil: return
        case .cancelOperation(let cancel):
            try client.expect(
                "the operation to cancel", [cancel.operation, cancel.operationToken],
                is: [Course.canceled.rawValue, "token"])
            isCancelled = true
            response.variant = .cancelOperation(.init())
        case .startOperation(let start):
            let course = Course(rawValue: start.operation)
            let earlier = requestIDs.updateValue(start.requestID, forKey: start.operation)
            if course != .deleted {
                try client.expect("the request id of a retry", start.requestID, is: earlier ?? start.requestID)
            }
            if course == .refused || course == .retried && earlier == nil {
                let failure = Handler.Refusal(type: course == .refused ? "BAD_REQUEST" : "UNAVAILABLE").failure
                try await client.answer(
                    Temporal.RespondNexusTaskFailedRequest(
                        namespace: client.namespace, taskToken: task.taskToken, failure: failure))
                return
            }
            if course == .answered || course == .retried {
                response.variant = .startOperation(
                    .init(variant: .syncSuccess(.init(payload: Self.payload(start.operation)))))
            } else if course == .delegated {
                var activity = client.activityRequest(client.name)
                activity.requestID = start.requestID
                activity.completionCallbacks = [.init(nexus: .init(url: start.callback, header: start.callbackHeader))]
                if let runID = try await client.answer(activity)?.runID { try note(activity: runID) }
            }
        }
        try await client.answer(
            Temporal.RespondNexusTaskCompletedRequest(
                namespace: client.namespace, taskToken: task.taskToken, response: response))
    }
}
