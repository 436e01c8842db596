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

    let client: ScenarioClient
    private let namespace: String
    private let pauseMilliseconds: UInt64
    private var script: Script?
    private var connections: [NodeConnection] = []
    private var sentCount = 0
    private(set) var acknowledged: [String] = []
    /// A later read may not find fewer signals than an earlier one.
    private var seenCount = 0
    private var failures: [GRPCStatus] = []
    private var longestCall: Nanoseconds = 0
    var isAsking = true

    /// The start of the run and its first workflow task.
    private static let firstEventCount = 2

    init(in namespace: String, pauseMilliseconds: UInt64, _ client: ScenarioClient) {
        (self.namespace, self.pauseMilliseconds, self.client) = (namespace, pauseMilliseconds, client)
    }

    func begin() {
        connections = (0..<4).map { _ in client.connect() }
        script = Script(client, rule: Self.writeRule) { script in
            script.namespace = namespace
            var start = client.startRequest(client.name)
            start.namespace = namespace
            if namespace != defaultNamespace {
                script.call(
                    Temporal.RegisterNamespaceRequest(
                        namespace: self.namespace, workflowExecutionRetentionPeriod: Script.forever),
                    repeated: .alreadyExists)
            }
            script.call(start)
            script.add { [unowned self] next in
                read()
                write(then: next)
            }
            script.readHistory(of: client.name) { [unowned self] in check($0.compactMap(\.signalName)) }
        }
        script?.begin()
    }

    /// A node that changes its group closes its connections, which SDKs hide and the ledgers do not.
    func checkPauses() {
        guard longestCall >= .seconds(2) || failures.contains(where: { $0.code != .unavailable }) else { return }
        client.fail(GroupStory.pauseRule, "\(longestCall / 1_000_000) ms, \(failures)")
    }

    private func write(then next: @escaping () -> Void) {
        guard isAsking else { return next() }
        sentCount += 1
        let request = Temporal.SignalWorkflowExecutionRequest(
            namespace: namespace, workflowExecution: .init(workflowID: client.name), signalName: "\(sentCount)")
        call(request) { [unowned self] answer in
            if answer != nil { acknowledged.append(request.signalName) }
            pause { [unowned self] in write(then: next) }
        }
    }

    /// A read that waits at one node must not keep the next one from trying another.
    private func read() {
        let least = max(acknowledged.count, seenCount)
        let request = Temporal.DescribeWorkflowExecutionRequest(
            namespace: namespace, execution: .init(workflowID: client.name))
        call(request) { [unowned self] answer in
            guard let info = answer?.workflowExecutionInfo else { return }
            let count = Int(info.historyLength) - Self.firstEventCount
            if count < least { client.fail(Self.readRule, "it finds \(count) of \(least) signals") }
            seenCount = max(seenCount, count)
        }
        pause { [unowned self] in read() }
    }

    private func pause(_ next: @escaping () -> Void) {
        client.after(client.random.draw(1...2 * pauseMilliseconds), next)
    }

    private func call<Request: MethodRequest>(_ request: Request, completion: @escaping (Request.Answer?) -> Void) {
        // New connections also reach the nodes that have joined since.
        if client.random.chance(perMille: 100) { connections = Array(connections.dropFirst()) + [client.connect()] }
        let (begin, connection) = (client.now, client.random.pick(connections))
        client.callOnce(Request.methodPath, request, Request.Answer.self, over: connection) { [unowned self] result in
            longestCall = max(longestCall, client.now - begin)
            if case .failure(let status) = result {
                failures.append(status)
                if !status.isPassing { client.fail(Self.readRule, "\(Request.methodPath): \(status)") }
            }
            completion(try? result.get())
        }
    }

    private func check(_ signals: [String]) {
        let distinct = Set(signals)
        guard distinct.count < signals.count || !distinct.isSuperset(of: acknowledged) else { return }
        client.fail(Self.writeRule, "the history has \(signals), and \(acknowledged) were acknowledged")
    }
}
