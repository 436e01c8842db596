import RaftoralBase
import RaftoralMessages
import RaftoralRaft
import RaftoralReactor
import RaftoralRouter
import RaftoralStorage
import RaftoralTransport
import XCTest

@testable import RaftoralCluster
@testable import RaftoralEngine
@testable import RaftoralWorkflows

/// A group of one member without Raft, with a state store in memory. The test decides when proposals are applied, and whether this
/// node leads.
final class TestGroup: Group {
    let isSlow = false
    let isBehindClocks = false
    let spell: ServiceSpell? = nil
    private(set) var machine: EngineMachine
    lazy var runs = Runs(self, machine)
    private(set) var store: GroupStore
    let clock = TestClock()
    let servesOwnGroup = true
    let work: ShuffledWork
    let disk = MemoryDisk()
    let node: NodeContext
    var membership = MembershipState()
    var isLeader = true
    var term: Term = 1
    /// Called after each entry.
    var onApply: (AnyObject?) -> Void = { _ in }
    /// Called when a turn has applied its entries.
    var onTurn: () -> Void = {}
    private(set) var appliedIndex: LogIndex = 0
    private var log: [Entry] = []
    private var lookedAheadCount = 0
    /// The entries that can no longer be amended.
    private var sentCount = 0
    private var deferred: [() -> Void] = []
    private var file: StateStore
    private let loop: EventLoop

    private struct Entry {
        var payload: [UInt8]
        let milliseconds: Int64
        var proposal: AnyObject?
        var completion: (Result<Void, CommandError>) -> Void
    }

    init(limits: Limits = Limits(), seed: UInt64 = 1) throws {
        loop = try EventLoop()
        work = ShuffledWork(seed: seed)
        var environment = loop.environment(disk: disk, randomSeed: 1)
        environment.clock = clock
        let address = HostPort(host: "127.0.0.1", port: 1)
        node = NodeContext(
            id: 1, clusterID: "c", incarnation: 1, address: address,
            configuration: NodeConfiguration(address: address, dataDirectory: "", limits: limits),
            environment: environment, logger: .silent)
        node.onFailure = { XCTFail("the node stops: \($0)") }
        machine = EngineMachine(group: 1, features: [], limits: limits.workflow)
        file = try Self.openStore(node, work)
        store = GroupStore(file, writtenIndex: 0, clock: clock, fullDiskRetry: 1)
        machine.begin(level: protocolLevel, milliseconds: milliseconds, random: &node.random)
        try file.begin(with: takeBatch())
        machine.didStore()
    }

    private static func openStore(_ node: NodeContext, _ work: any Work) throws -> StateStore {
        let schema = EngineMachine.machines(features: [], node.configuration).schema
        return try StateStore(1, directory: "/state", schema: schema, disk: node.environment.disk, work: work)
    }

    var engine: ExecutionMachine { machine.engine }

    func close() {
        onTurn = {}
        store.close {}
        while work.step() {}
        loop.close()
    }

    /// Continues with what the store has. The entries after that are applied again, and nobody waits for them.
    /// - Parameter group: the new group of a split, which the store then belongs to.
    /// - Parameter edit: changes the store before the machine loads it.
    func restart(as group: GroupID? = nil, edit: (StateDatabase) throws -> Void = { _ in }) throws {
        id = group ?? id
        send()
        store.close {}
        while work.step() {}
        file = try Self.openStore(node, work)
        let stored = try XCTUnwrap(try file.load())
        try edit(stored.database)
        machine = EngineMachine(group: id, features: [], limits: node.limits.workflow)
        machine.take(try machine.preparation(stored))
        (appliedIndex, lookedAheadCount) = (stored.head.metadata.index, 0)
        store = GroupStore(file, writtenIndex: appliedIndex, clock: clock, fullDiskRetry: 1)
        runs = Runs(self, machine)
        for place in log.indices { (log[place].proposal, log[place].completion) = (ProposedCommand(nil), { _ in }) }
    }

    // MARK: - Turns

    /// As a turn of a node. False: it has applied nothing.
    @discardableResult
    func turn(entryCountMax: Int = .max) -> Bool {
        send()
        let first = appliedIndex
        var answers: [(Result<Void, CommandError>) -> Void] = []
        while log.count > appliedIndex.rawValue, answers.count < entryCountMax {
            let place = Int(appliedIndex.rawValue)
            guard machine.apply(log[place].payload[...], applied(place), proposal: log[place].proposal) else {
                for later in max(lookedAheadCount, place + 1)..<log.count {
                    machine.lookAhead(log[later].payload[...], applied(later), proposal: log[later].proposal)
                }
                lookedAheadCount = log.count
                break
            }
            appliedIndex = appliedIndex + 1
            onApply(log[place].proposal)
            answers.append(log[place].completion)
        }
        onTurn()
        for answer in answers { answer(.success(())) }
        runs.loader.didTurn()
        if store.isAwaited || machine.wantsStoring { beginBatch() }
        return appliedIndex > first
    }

    private func send() {
        while !deferred.isEmpty { deferred.removeFirst()() }
        sentCount = log.count
    }

    private func applied(_ place: Int) -> AppliedEntry {
        let number = UInt64(place + 1)
        return .init(
            index: LogIndex(number), timeMilliseconds: log[place].milliseconds,
            origin: ProposalID(node: 1, incarnation: 1, sequence: number))
    }

    /// Applies what is proposed, and what that leads to. Returns the number of entries.
    @discardableResult
    func commit() -> Int {
        let first = appliedIndex
        var idleCount = 0
        while turn() || work.step() || proposalCount > 0 {
            idleCount += 1
            guard idleCount < 100_000 else { invariantBroken("the group comes to rest") }
        }
        return Int(appliedIndex - first)
    }

    // MARK: - The store

    private func takeBatch() -> StateBatch {
        var batch = StateBatch(
            head: StateHead(metadata: .init(index: appliedIndex, term: 1, confState: ConfState()), digest: 0))
        machine.fill(&batch)
        return batch
    }

    func beginBatch(endingWith sql: String? = nil) {
        guard store.state == .idle else { return }
        var batch = takeBatch()
        if let sql { batch.execute(sql) }
        store.write(batch) { [machine] result in
            if case .failure(let error) = result { XCTFail("\(error)") }
            machine.didStore()
        }
    }

    /// Brings the store up to date, and the cache within its limits.
    func save() {
        commit()
        beginBatch()
        commit()
        // Eviction spares a run that was used since it last passed.
        for _ in 0..<2 { commit() }
    }

    func number(_ sql: String) throws -> Int64 {
        try XCTUnwrap(try store.inspect { database throws(StorageError) in try database.number(sql) })
    }

    /// As a caller finds it, with its whole history.
    func find(_ name: Runs.Name, in namespace: String = "") -> Execution? {
        let call = TestCall()
        var found: Execution??
        runs.lookUp(name, in: namespace, for: call) { [runs] run in
            guard let run else {
                found = .some(nil)
                return
            }
            runs.withHistory(of: run, for: call) {
                found = try? Execution(of: run.wholeState, id: run.id, history: run.history.bytes)
            }
        }
        commit()
        XCTAssertTrue(found != nil, "\(call.answers)")
        return found ?? nil
    }

    // MARK: - Group

    /// Tells the proposers that nobody knows what became of their commands.
    /// - Parameter areKept: the next `commit` applies them all the same.
    func failProposals(areKept: Bool) {
        send()
        let failed = log.suffix(proposalCount)
        log.removeLast(failed.count)
        if areKept { log += failed.map { Entry(payload: $0.payload, milliseconds: $0.milliseconds) { _ in } } }
        sentCount = log.count
        for entry in failed { entry.completion(.failure(.outcomeUnknown("no leader"))) }
    }

    private(set) var id: GroupID = 1
    let leadingSince: Nanoseconds = 0
    let protocolLevel = Version.protocolLevel
    let awaitsUpgrade = false
    let upgradeAdvice: String? = nil
    let isBelowFloor = false
    let takesCommands = true
    let attempts: AttemptGate? = nil
    let storeByteCount: UInt64 = 0
    let diskProblem: String? = nil
    let members: [NodeID] = [1]
    let isRemoved = false
    var leader: NodeID { isLeader ? 1 : 2 }
    var milliseconds: Int64 { clock.wallMilliseconds }
    var logMilliseconds: Int64 { milliseconds }
    let leadMilliseconds: Int64 = 0
    var proposalCount: Int { log.count - Int(appliedIndex.rawValue) + deferred.count }

    func isMember(_ node: NodeID) -> Bool { members.contains(node) }
    func failureTime(of member: NodeID) -> Nanoseconds { 0 }
    var newestMilliseconds: Int64 { machine.newestMilliseconds }

    func reach(_ milliseconds: Int64, completion: @escaping (Result<Void, CommandError>) -> Void) {
        completion(milliseconds <= newestMilliseconds ? .success(()) : .failure(.notConfirmed("no entry is so late")))
    }

    func readBarrier(completion: @escaping (Result<Void, CommandError>) -> Void) { completion(.success(())) }

    func replicate(
        _ payload: [UInt8], _ proposal: AnyObject?, byteCountMax: Int,
        completion: @escaping (Result<Void, CommandError>) -> Void
    ) {
        if let proposal { machine.anticipate(proposal) }
        log.append(Entry(payload: payload, milliseconds: milliseconds, proposal: proposal, completion: completion))
    }

    func beforeProposing(_ body: @escaping () -> Void) { deferred.append(body) }

    func amendProposals(_ amend: (AnyObject, Int) -> [UInt8]?) {
        for place in (sentCount..<log.count).reversed() {
            guard let proposal = log[place].proposal, let payload = amend(proposal, log[place].payload.count) else {
                continue
            }
            log[place].payload = payload
        }
    }

    func readStore<Output: Sendable>(
        after index: LogIndex, until cancellation: Cancellation?,
        _ query: @escaping @Sendable (StateDatabase) throws(StorageError) -> Output,
        completion: @escaping (Result<Output, StorageError>) -> Void
    ) { store.read(after: index, until: cancellation, query, completion: completion) }
}

/// Runs bodies and completions one at a time, in any order that threads could give them.
final class ShuffledWork: Work {
    private var steps: [() -> Void] = []
    private var random: SeededRandom

    init(seed: UInt64) { random = SeededRandom(seed: seed) }

    func perform<Output: Sendable>(_ body: @escaping @Sendable () -> Output, completion: @escaping (Output) -> Void) {
        steps.append { [unowned self] in
            let output = body()
            steps.append { completion(output) }
        }
    }

    /// False: nothing is left.
    @discardableResult
    func step() -> Bool {
        guard let place = steps.indices.randomElement(using: &random) else { return false }
        steps.remove(at: place)()
        return true
    }
}

extension XCTestCase {
    /// A group that is closed after the test.
    func makeGroup(seed: UInt64 = 1, _ configure: (inout Limits) -> Void = { _ in }) throws -> TestGroup {
        var limits = Limits()
        configure(&limits)
        nonisolated(unsafe) let group = try TestGroup(limits: limits, seed: seed)
        addTeardownBlock { group.close() }
        return group
    }
}

final class TestCall: ServiceCall {
    var onCancel: (() -> Void)?
    private(set) var isCancelled = false
    private(set) var answers: [Result<[UInt8], GRPCStatus>] = []
    let trace: TraceContext? = nil
    let callID: String
    let copy: UInt32
    var visit: PollVisit?

    init(id: String = "", copy: UInt32 = 0) { (callID, self.copy) = (id, copy) }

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
