import RaftoralBase
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// A workflow without a worker, whose history only counts signals. A writer and a reader call it through any node while its namespace
/// moves. The signals have no request ids and are sent once, so one that a node repeats wrongly counts twice.
final class Ledger {
    static let writeRule = "a write counts once, wherever its namespace moves"
    static let readRule = "a read has every write that was acknowledged before it"

    let scenario: Scenario
    private let pauseMilliseconds: UInt64
    /// The calls go over the 4 connections that begin with this number.
    private var firstLine = 0
    private(set) var acknowledged: [String] = []
    /// A later read may not find fewer signals than an earlier one.
    private var seenCount = 0
    private var failures: [GRPCStatus] = []
    private var longestCall: Nanoseconds = 0
    var isAsking = true

    /// The start of the run and its first workflow task.
    private static let firstEventCount = 2

    init(in namespace: String, pauseMilliseconds: UInt64, _ operators: OperatorMachine) {
        self.pauseMilliseconds = pauseMilliseconds
        scenario = operators.addScenario("ledger-\(namespace)", rule: Self.writeRule)
        client.namespace = namespace
    }

    private var client: Exercise { scenario.client }
    private var execution: Temporal.WorkflowExecution { .init(workflowID: client.name) }

    func begin() {
        scenario.play { [self] client in
            defer { client.close() }
            if client.ownsNamespace {
                try await client.send(
                    Temporal.RegisterNamespaceRequest(
                        namespace: client.namespace, workflowExecutionRetentionPeriod: .forever),
                    unless: .alreadyExists)
            }
            try await client.send(client.startRequest(client.name))
            client.spawn(keepReading)
            try await keepWriting()
            let signals = try await client.readHistory(of: client.name).compactMap(\.signalName)
            let distinct = Set(signals)
            try client.require(
                distinct.count == signals.count && distinct.isSuperset(of: acknowledged),
                "the history has \(signals), and \(acknowledged) were acknowledged")
        }
    }

    /// A node that changes its group closes its connections, which SDKs hide and the ledgers do not.
    func checkPauses() {
        guard longestCall >= .seconds(2) || failures.contains(where: { $0.code != .unavailable }) else { return }
        fail(GroupStory.pauseRule, "\(longestCall / 1_000_000) ms, \(failures)")
    }

    private func keepWriting() async throws {
        for number in 1... {
            guard isAsking else { return }
            let request = Temporal.SignalWorkflowExecutionRequest(
                namespace: client.namespace, workflowExecution: execution, signalName: "\(number)")
            if try await call(request) != nil { acknowledged.append(request.signalName) }
            try await pause()
        }
    }

    /// A read that waits at one node must not keep the next one from trying another.
    private func keepReading() async throws {
        while true {
            client.spawn(read)
            try await pause()
        }
    }

    private func read() async throws {
        let least = max(acknowledged.count, seenCount)
        let request = Temporal.DescribeWorkflowExecutionRequest(namespace: client.namespace, execution: execution)
        guard let info = try await call(request)?.workflowExecutionInfo else { return }
        let count = Int(info.historyLength) - Self.firstEventCount
        if count < least { fail(Self.readRule, "it finds \(count) of \(least) signals") }
        seenCount = max(seenCount, count)
    }

    private func pause() async throws {
        try await client.sleep(milliseconds: client.random.draw(1...2 * pauseMilliseconds))
    }

    private func call<Request: MethodRequest>(_ request: Request) async throws -> Request.Answer? {
        // New connections also reach the nodes that have joined since.
        if client.random.chance(perMille: 100) { firstLine += 1 }
        let begin = client.now
        let result = try await client.attempt(request, line: firstLine + client.random.draw(0...3))
        longestCall = max(longestCall, client.now - begin)
        if case .failure(let status) = result {
            failures.append(status)
            if !status.isPassing { fail(Self.readRule, "\(Request.methodPath): \(status)") }
        }
        return try? result.get()
    }

    private func fail(_ rule: String, _ detail: String) {
        client.cluster.checker.fail(rule, "\(client.name): \(detail)")
    }
}
