import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralTransport
import XCTest

/// The protocol of a Swift worker, played by a test. Once it is open, it keeps a call waiting, and executes nothing.
final class PlayedWorker {
    var request: OpenSessionRequest
    private(set) var session = OpenSessionResponse(limits: MirroredLimits())
    /// By the runs that it holds.
    private(set) var epochs: [RunID: Epoch] = [:]
    private(set) var deltas: [RunDelta] = []
    private(set) var recalled: [RunID] = []
    private(set) var answerByteCountMax = 0
    private(set) var trial: UInt64 = 0
    private(set) var leaseCount = 0
    private(set) var lastSequence: UInt64 = 0
    /// What has ended its stream.
    private(set) var failure: GRPCStatus?
    private var outcomes: [UInt64: ProposalOutcome] = [:]
    private var commandCount: UInt64 = 0
    private var callCount = 0
    private var isPolling = false
    private let test: ClusterOfGroups
    private let caller: TestCaller

    init(
        _ name: String, of test: ClusterOfGroups, in namespace: String = "", types: [String] = ["F"],
        at machine: TestMachine
    ) {
        self.test = test
        caller = TestCaller(of: machine, test.network, host: name)
        request = OpenSessionRequest(
            namespace: namespace, key: SessionKey(secret: Digest.sha256(Array(name.utf8))),
            workflows: types.map { WorkflowCode(type: $0, version: 1) }, runCountMax: 100, identity: name)
    }

    var id: NodeID { session.ownerNodeID }
    var runs: [RunID] { epochs.keys.ordered() }
    /// A request of its stream, without content.
    var exchange: ExchangeRunsRequest { .init(namespace: request.namespace, key: request.key, stream: session.stream) }

    @discardableResult
    func open() throws -> Self {
        isPolling = false
        request.heldRunIDs = runs
        session = try test.call(request)
        failure = nil
        callCount = 0
        isPolling = true
        let before = leaseCount
        send(exchange)
        test.waitUntil("the worker has a lease") { leaseCount > before }
        // Its next call reaches the leader.
        test.letTimePass(.milliseconds(50))
        return self
    }

    /// As a frozen process: its last call stays open.
    func fallSilent() { isPolling = false }

    func end() {
        isPolling = false
        caller.end()
    }

    func outcome(of command: Command) throws -> ProposalOutcome {
        commandCount += 1
        var next = exchange
        next.commands = [NumberedCommand(number: commandCount, command: command)]
        send(next)
        test.waitUntil("the command has its outcome") { outcomes[commandCount] != nil || failure != nil }
        return try XCTUnwrap(outcomes[commandCount], "\(String(describing: failure))")
    }

    func checkpoint(_ run: RunID, at position: UInt32 = 0, value: [UInt8] = [0x31]) -> Command {
        .checkpoint(
            .init(
                run: run, epoch: epochs[run] ?? 0, position: position, key: "step-\(position)",
                value: Payload(data: value)))
    }

    func release(_ runs: [RunID], parks: Bool = false, isUnexecuted: Bool = false) {
        var next = exchange
        next.releases = runs.map { run in
            RunRelease(
                runID: run, epoch: epochs[run] ?? 0,
                parkedEventCount: parks ? deltas.last { $0.run == run }?.eventCount ?? 0 : 0, isUnexecuted: isUnexecuted
            )
        }
        send(next)
    }

    func send(_ next: ExchangeRunsRequest) {
        callCount += 1
        caller.ask(ExchangeRunsRequest.methodPath, next.encoded()) { [self] result in
            guard next.stream == session.stream, isPolling else { return }
            callCount -= 1
            switch result {
            case .success(let bytes): take(bytes)
            case .failure(let status):
                failure = status
                isPolling = false
            }
            if callCount == 0, isPolling { send(exchange) }
        }
    }

    private func take(_ bytes: [UInt8]) {
        guard let answer = try? ExchangeRunsResponse(decoding: bytes) else { return XCTFail("the answer is malformed") }
        answerByteCountMax = max(answerByteCountMax, bytes.count)
        XCTAssertLessThanOrEqual(answer.leaseMilliseconds, session.leaseMilliseconds)
        if answer.leaseMilliseconds > 0 { leaseCount += 1 }
        for run in answer.goneRunIDs { epochs[run] = nil }
        deltas += answer.deltas
        for delta in answer.deltas { if let head = delta.head { epochs[delta.run] = head.epoch } }
        for outcome in answer.outcomes { outcomes[outcome.number] = outcome }
        lastSequence = answer.sequence
        if answer.sequence > 0 { trial = answer.trial }
        recalled += answer.recalledRunIDs
    }
}
