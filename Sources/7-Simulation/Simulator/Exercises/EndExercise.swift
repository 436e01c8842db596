import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Durable functions time out, are cancelled while they are blocked, fill their histories, and delay their children.
final class EndExercise {
    private let client: Exercise
    private let worker: SagaWorker

    /// The lowest limit that a namespace can have.
    private static let eventCount = 100

    init(_ client: Exercise) {
        self.client = client
        worker = SagaWorker(client)
    }

    // MARK: - Timeouts

    func playTimeouts() async throws {
        worker.begin()
        let orders: [[SagaWorker.Order]] = [[.books], [.books, .delegates], [.sleeps], [.breaksFirst]]
        var ids: [String] = []
        for order in orders { ids.append(try await start(order, timeout: client.pick(1, 300, 2_000))) }
        for id in ids {
            let model = try await awaitEnd(of: id, as: .timedOut)
            try client.report(model.problemOfTimeout)
            if try await client.describe(SagaWorker.childID(of: id)) != nil {
                try await awaitEnd(of: SagaWorker.childID(of: id), as: .canceled)
            }
        }
        if client.pick(true, false, false) { try await outlastTimeout() }
    }

    private func outlastTimeout() async throws {
        let id = try await start([.books, .lingers], timeout: 2_000)
        try await client.wait(for: "\(id) to be stuck", calmSeconds: 45) {
            guard let info = try await client.describe(id)?.workflowExecutionInfo else { return false }
            // Its timeout may have come before its first task.
            if info.status != .running { return true }
            return try await reason(of: id) == .timedOut
        }
        worker.isFixed = true
        try await client.signal(id, "continue")
        try await awaitEnd(of: id, as: .timedOut)
    }

    // MARK: - Cancellations

    func playCancellations() async throws {
        worker.begin()
        // No start of the command line names a format.
        let fresh = try await start([.breaksFirst, .books], namesFormat: client.pick(true, false))
        let sleeping = try await start([.sleeps, .breaksLater])
        let begun = try await start([.books, .breaksLater])
        try await client.wait(for: "the timer of \(sleeping)") { try await history(of: sleeping).has(.timerStarted) }
        try await client.wait(for: "the step of \(begun)") { try await model(of: begun).hasCompleted(EndModel.step) }
        for id in [fresh, sleeping, begun].shuffled(using: &client.random) { try await cancel(id) }
        for id in [fresh, sleeping] { try await awaitEnd(of: id, as: .canceled) }
        try await client.wait(for: "\(begun) to be stuck") {
            try client.report(await model(of: begun).problemOfEnd)
            return try await reason(of: begun) == .workflowTaskFails
        }
        worker.isFixed = true
        try await awaitEnd(of: begun, as: .canceled)
    }

    // MARK: - Full histories

    func playFullHistory() async throws {
        client.mayFillHistories = true
        try await client.setLimits([.historyEvents: Self.eventCount])
        worker.begin()
        let id = try await start([.books])
        try await client.wait(for: "the step of \(id)") { try await model(of: id).hasCompleted(EndModel.step) }
        var count = 0
        while try await signal(id, number: count) {
            count += 1
            // Another shard may get the limit only after the run has begun with the default.
            guard count < Self.eventCount else {
                try client.require(client.isSpread, "\(id) has taken \(count) signals")
                break
            }
        }
        if count < Self.eventCount {
            try await client.wait(for: "the reason of \(id)", toBe: .historyFull) { try await reason(of: id) }
            try client.require(await history(of: id).count >= Self.eventCount * 8 / 10, "\(id) refuses signals early")
        }
        // A late copy of the first call may lower the limit again, so each round raises it.
        try await cancel(id)
        try await client.wait(for: "the end of \(id)", calmSeconds: 20) {
            try await client.setLimits([.historyEvents: 10 * Self.eventCount])
            return try await client.describe(id)?.workflowExecutionInfo?.status != .running
        }
        try await awaitEnd(of: id, as: .canceled)
        let signalCount = try await history(of: id).count(of: .workflowExecutionSignaled)
        try client.require(
            signalCount == count || client.doubtCount > 0 && signalCount == count + 1,
            "\(id) has acknowledged \(count) signals, and recorded \(signalCount)")
    }

    /// Returns false if the signal is refused.
    private func signal(_ id: String, number: Int) async throws -> Bool {
        let request = Temporal.SignalWorkflowExecutionRequest(
            namespace: client.namespace, workflowExecution: .init(workflowID: id), signalName: "position",
            requestID: "position-\(number)")
        return try await client.send(request, unless: .failedPrecondition) != nil
    }

    // MARK: - Delayed children

    func playDelays() async throws {
        worker.delayMilliseconds = client.pick(500, 3_000)
        worker.begin()
        var parents: [String] = []
        for _ in 0..<3 { parents.append(try await start([.delegates])) }
        for (place, parent) in parents.enumerated() {
            let child = SagaWorker.childID(of: parent)
            try await client.wait(for: "the start of \(child)") {
                try await history(of: parent).has(.childWorkflowExecutionStarted)
            }
            if place > 0 {
                try await client.wait(for: "the step of \(child)") {
                    try await model(of: child).hasCompleted(EndModel.step)
                }
            }
            // Even a parent that is terminated only cancels its child.
            if client.pick(true, false) { try await cancel(parent) } else { try await client.terminate(parent) }
            let ended = try await awaitEnd(of: child, as: .canceled)
            try client.report(ended.problem(ofDelay: worker.delayMilliseconds))
        }
    }

    // MARK: - Calls

    /// Returns the workflow id.
    private func start(_ orders: [SagaWorker.Order], timeout: Int64 = 0, namesFormat: Bool = true) async throws
        -> String
    {
        let words = orders.map(\.rawValue)
        let id = "\(client.name)-\(words.joined(separator: "-"))-\(client.random.draw(0...999_999_999))"
        var request = client.startRequest(id)
        request.input = Temporal.payloads(text: words.joined(separator: " "))
        if namesFormat { request.header = FunctionCode.header }
        if timeout > 0 { request.workflowExecutionTimeout = .init(milliseconds: timeout) }
        try await client.send(request)
        return id
    }

    private func cancel(_ id: String) async throws {
        try await client.send(
            Temporal.RequestCancelWorkflowExecutionRequest(
                namespace: client.namespace, workflowExecution: .init(workflowID: id)))
    }

    @discardableResult
    private func awaitEnd(of id: String, as status: Temporal.WorkflowExecutionStatus) async throws -> EndModel {
        var found = Temporal.WorkflowExecutionStatus.running
        try await client.wait(for: "the end of \(id)", calmSeconds: 20) {
            found = try await client.describe(id)?.workflowExecutionInfo?.status ?? .running
            return found != .running
        }
        let ended = try await model(of: id)
        try client.report(ended.problemOfEnd)
        try client.expect("the end of \(id)", found, is: status)
        return ended
    }

    private func model(of id: String) async throws -> EndModel {
        EndModel(Run(workflowID: id, runID: "1", events: try await history(of: id)))
    }

    private func history(of id: String) async throws -> [Temporal.HistoryEvent] {
        var request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: client.namespace, execution: .init(workflowID: id))
        var events: [Temporal.HistoryEvent] = []
        repeat {
            let page = try await client.send(request)
            events += Temporal.events(of: page.history)
            request.nextPageToken = page.nextPageToken
        } while !request.nextPageToken.isEmpty
        return events
    }

    private func reason(of id: String) async throws -> WaitReason {
        let runID = try await client.describe(id)?.workflowExecutionInfo?.execution?.runID ?? ""
        return try await client.send(GetWaitsRequest(namespace: client.namespace, runIDs: [runID])).waits.first?.reason
            ?? .unspecified
    }
}
