import Logging
import RaftoralBase
import RaftoralReactor
import RaftoralRouter
import RaftoralStorage
import RaftoralTransport

@testable import RaftoralCluster
@testable import RaftoralWorkflows

/// A group of one member without Raft. The test decides when proposals are applied, and whether this node leads.
final class TestGroup: Group {
    let machine = EngineMachine(group: 1, features: [], limits: WorkflowLimits())
    let clock = TestClock()
    let node: NodeContext
    var isLeader = true
    var term: Term = 1
    /// Reads of the store that wait. Each fails when the test calls it.
    var storeReads: [() -> Void] = []
    var onApply: () -> Void = {}
    private(set) var appliedIndex: LogIndex = 0
    private var proposals: [([UInt8], AnyObject?, (Result<Void, CommandError>) -> Void)] = []

    init(_ loop: EventLoop, limits: Limits) {
        var environment = loop.environment(disk: FileDisk(), randomSeed: 1)
        environment.clock = clock
        let address = HostPort(host: "127.0.0.1", port: 1)
        node = NodeContext(
            id: 1, clusterID: "c", incarnation: 1, address: address,
            configuration: NodeConfiguration(address: address, dataDirectory: "", limits: limits),
            environment: environment, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        machine.begin(level: protocolLevel, milliseconds: milliseconds, random: &node.random)
    }

    /// Applies what is proposed, and what that leads to. Returns the number of entries.
    @discardableResult
    func commit() -> Int {
        let first = appliedIndex
        while !proposals.isEmpty {
            let (payload, proposal, completion) = proposals.removeFirst()
            appliedIndex = appliedIndex + 1
            let origin = ProposalID(node: 1, incarnation: 1, sequence: appliedIndex.rawValue)
            machine.apply(
                payload[...], .init(index: appliedIndex, timeMilliseconds: milliseconds, origin: origin),
                proposal: proposal)
            onApply()
            completion(.success(()))
        }
        return Int(appliedIndex - first)
    }

    /// Tells the proposers that nobody knows what became of their commands.
    /// - Parameter areKept: the next `commit` applies them all the same.
    func failProposals(areKept: Bool) {
        let failed = proposals
        proposals = areKept ? failed.map { ($0.0, nil, { _ in }) } : []
        for (_, _, completion) in failed { completion(.failure(.outcomeUnknown("no leader"))) }
    }

    let id: GroupID = 1
    let leadingSince: Nanoseconds = 0
    let protocolLevel = Version.protocolLevel
    let takesCommands = true
    let members: [NodeID] = [1]
    let isRemoved = false
    var leader: NodeID { isLeader ? 1 : 2 }
    var milliseconds: Int64 { clock.wallMilliseconds }
    var proposalCount: Int { proposals.count }

    func isMember(_ node: NodeID) -> Bool { members.contains(node) }
    func failureTime(of member: NodeID) -> Nanoseconds { 0 }
    func readBarrier(completion: @escaping (Result<Void, CommandError>) -> Void) { completion(.success(())) }

    func propose(
        _ payload: [UInt8], _ proposal: AnyObject?, byteCountMax: Int,
        completion: @escaping (Result<Void, CommandError>) -> Void
    ) { proposals.append((payload, proposal, completion)) }

    func readStore<Output: Sendable>(
        after index: LogIndex, _ query: @escaping @Sendable (StateDatabase) throws(StorageError) -> Output,
        completion: @escaping (Result<Output, StorageError>) -> Void
    ) { storeReads.append { completion(.failure(.closed)) } }
}

final class TestCall: ServiceCall {
    var onCancel: (() -> Void)?
    private(set) var isCancelled = false
    private(set) var answers: [Result<[UInt8], GRPCStatus>] = []
    let trace: TraceContext? = nil
    let callID: String

    init(id: String = "") { callID = id }

    func respond(_ bytes: [UInt8]) { answers.append(.success(bytes)) }
    func fail(_ status: GRPCStatus) { answers.append(.failure(status)) }

    func cancel() {
        isCancelled = true
        onCancel?()
    }
}

final class TestClock: Clock {
    private final class Timer: ScheduledTimer {
        var due: Nanoseconds = 0
        var action: (() -> Void)?

        func cancel() { action = nil }
    }

    private(set) var now: Nanoseconds = .seconds(1)
    private var timers: [Timer] = []
    var wallMilliseconds: Int64 { 1_700_000_000_000 + Int64(now / 1_000_000) }

    func schedule(after delay: Nanoseconds, _ action: @escaping () -> Void) -> any ScheduledTimer {
        let timer = Timer()
        (timer.due, timer.action) = (now + delay, action)
        timers.append(timer)
        return timer
    }

    func pass(_ time: Nanoseconds) {
        now += time
        while let place = timers.firstIndex(where: { $0.due <= now }) { timers.remove(at: place).action?() }
    }
}
