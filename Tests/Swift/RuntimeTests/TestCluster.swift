import Foundation
import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

/// A log without consensus: what is proposed is applied to the replicas of every node, in order of arrival, and the
/// effects go to their runtimes. Faults are up to the test.
final class TestCluster {
    final class Node {
        let id: NodeID
        var incarnation: Incarnation = 1
        var machine: ExecutionMachine
        var runtime: WorkflowRuntime?
        var link: MirrorLink?
        var messages: [String] = []
        var troubles: [UInt32: RunTrouble] = [:]

        init(id: NodeID, machine: ExecutionMachine) {
            self.id = id
            self.machine = machine
        }

        /// Tells the runtime what the last entries have done.
        func notify(of run: RunID? = nil, mayWait: Bool = false) {
            let effects = machine.takeFunctionEffects()
            guard let runtime else { return }
            if let link { link.follow(effects, of: run, mayWait: mayWait, runtime) } else { runtime.handle(effects) }
        }
    }

    struct Proposal {
        var command: Command
        var origin: ProposalID?
        var node: NodeID
        var completion: (ProposalOutcome) -> Void
    }

    /// The runtimes of new clusters see only mirrors of their runs, as those of workers do.
    @TaskLocal static var isMirrored = false

    let loop = TestLoop()
    /// Runs the steps of the thread pool only when the test says so.
    let threads: TestLoop?
    let clock = TestClock()
    var limits = WorkflowLimits()
    var registry: WorkflowRegistry
    var nodes: [Node] = []
    var inbox: [Proposal] = []
    private(set) var log: [(Command, ApplyContext, CommandResult)] = []
    private(set) var index: LogIndex = 0
    private var sequence: UInt64 = 0
    /// Decides what becomes of a proposal; nil lets it into the log.
    var fault: ((Command) -> CommandError?)?
    /// The proposal is applied, and its proposer is told that it failed.
    var losesAnswer: ((Command) -> Bool)?

    init(
        nodeCount: Int = 3, limits: WorkflowLimits = WorkflowLimits(), registry: WorkflowRegistry,
        threads: TestLoop? = nil, level: UInt32 = Version.protocolLevel
    ) {
        self.threads = threads
        self.limits = limits
        self.registry = registry
        for index in 1...nodeCount {
            let machine = ExecutionMachine(group: 1, limits: limits)
            machine.begin(level: level, requestKey: SipKey(low: 1, high: 2), at: 0)
            nodes.append(Node(id: NodeID(UInt64(index)), machine: machine))
        }
        for node in nodes { startRuntime(of: node) }
    }

    subscript(id: NodeID) -> Node { nodes[Int(id.rawValue) - 1] }

    func startRuntime(of node: Node) {
        let id = node.id
        if Self.isMirrored {
            let owner = RunOwner(node: id, incarnation: node.incarnation)
            node.link = MirrorLink(node.machine, owner, seed: index.rawValue &+ clock.now)
        }
        let runtime = WorkflowRuntime(
            node: id, incarnation: node.incarnation, runs: node.link?.runs ?? EngineRuns(node.machine),
            registry: registry, executor: loop,
            stepExecutor: threads, clock: clock, random: SeededRandom(seed: id.rawValue), limits: limits
        ) { [unowned self] command, completion in
            propose(command, from: id, completion)
        }
        runtime.onMessage = { [unowned node] in node.messages.append("\($0): \($1)") }
        runtime.onTrouble = { [unowned node] in node.troubles[$1] = $2 }
        node.runtime = runtime
    }

    func propose(_ command: Command, from node: NodeID, _ completion: @escaping (ProposalOutcome) -> Void) {
        sequence += 1
        let origin = ProposalID(node: node, incarnation: self[node].incarnation, sequence: sequence)
        inbox.append(Proposal(command: command, origin: origin, node: node, completion: completion))
    }

    /// Applies a command at once, as the leader would, and returns what it came to.
    @discardableResult
    func apply(_ command: Command, origin: ProposalID? = nil) -> CommandResult {
        index = index + 1
        let context = ApplyContext(
            group: 1, index: index, timeMilliseconds: clock.logMilliseconds, origin: origin)
        var results: [CommandResult] = []
        for node in nodes {
            results.append(node.machine.apply(command, context).result)
            node.notify(of: command.executedRun, mayWait: origin != nil && !inbox.isEmpty)
        }
        XCTAssertEqual(Set(results.map { "\($0)" }).count, 1, "replicas agree")
        log.append((command, context, results[0]))
        return results[0]
    }

    /// As `apply`, for the commands of clients and operators.
    @discardableResult
    func execute(_ command: ExecutionCommand) -> ExecutionResult {
        index = index + 1
        let context = ApplyContext(group: 1, index: index, timeMilliseconds: clock.logMilliseconds)
        let results = nodes.map { node in
            let result = node.machine.apply(command, context).result
            node.notify()
            return result
        }
        return results[0]
    }

    /// Lets one proposal through. False when there is none.
    func commitOne() -> Bool {
        guard !inbox.isEmpty else { return false }
        let proposal = inbox.removeFirst()
        defer { if inbox.isEmpty { for node in nodes where node.link != nil { node.notify() } } }
        // What a dead node had under way is lost with it.
        guard self[proposal.node].runtime != nil else { return true }
        if let failure = fault?(proposal.command) {
            proposal.completion(ProposalOutcome(.failure(failure)))
            return true
        }
        let isLost = losesAnswer?(proposal.command) ?? false
        let result = apply(proposal.command, origin: proposal.origin)
        proposal.completion(ProposalOutcome(isLost ? .failure(.outcomeUnknown("lost")) : .success(result)))
        return true
    }

    /// Runs code, the log, timers and time until nothing more happens. `observe` runs after each committed entry.
    func run(until limitNanoseconds: Nanoseconds = .seconds(86_400), _ observe: () -> Bool = { true }) {
        for _ in 0..<200_000 {
            XCTAssertTrue(loop.run(), "the loop never ran dry")
            if commitOne() {
                guard observe() else { return }
                continue
            }
            let due = nodes[0].machine.dueTimers(at: clock.logMilliseconds)
            if !due.isEmpty {
                for fire in due { apply(.timerFire(fire)) }
                guard observe() else { return }
                continue
            }
            guard let next = nextTime(), next <= limitNanoseconds else { return }
            clock.advance(to: next)
        }
        XCTFail("the cluster never came to rest")
    }

    private func nextTime() -> Nanoseconds? {
        let durable = nodes[0].machine.nextDeadlineMilliseconds.map {
            // Nanoseconds end after 584 years.
            clock.now + .milliseconds(UInt64(min(max(0, $0 - clock.logMilliseconds), Int64(1) << 42)))
        }
        return [durable, clock.nextDue].compactMap { $0 }.min()
    }

    func start(
        _ type: String, version: UInt32 = 1, _ input: String = "null", id: String = "w", owner: NodeID = 1,
        requestID: String = ""
    ) -> CommandResult {
        apply(
            .start(
                Command.Start(
                    workflowID: id, type: type, version: version, input: Payload(data: Array(input.utf8)),
                    owner: owner, ownerIncarnation: self[owner].incarnation, requestID: requestID)))
    }

    func startRun(_ type: String, _ input: String = "null", id: String = "w", owner: NodeID = 1) throws -> RunID {
        guard case .started(let run, _) = start(type, input, id: id, owner: owner) else {
            throw TestFailure("the run did not start")
        }
        return run
    }

    /// The node dies with all it had in memory but its replica, which the log would bring back.
    func crash(_ id: NodeID) {
        self[id].runtime?.stop()
        self[id].runtime = nil
        loop.run()
    }

    func restart(_ id: NodeID) throws {
        let node = self[id]
        node.incarnation = Incarnation(node.incarnation.rawValue + 1)
        node.machine = try node.machine.reloaded()
        startRuntime(of: node)
        node.runtime?.resume()
    }

    @discardableResult
    func changeOwner(_ id: RunID, to owner: NodeID) throws -> CommandResult {
        let run = try run(id)
        return apply(
            .ownerChange(
                Command.OwnerChange(
                    run: id, oldOwner: run.owner, newOwner: owner, newOwnerIncarnation: self[owner].incarnation,
                    reason: .nodeFailure, epoch: run.epoch)))
    }

    func run(_ id: RunID, on node: NodeID = 1) throws -> WorkflowRun {
        guard let run = self[node].machine.run(id.index)?.wholeFunction else { throw TestFailure("no run \(id)") }
        return run
    }

    /// Status, result and failure in one text.
    func outcome(_ id: RunID) throws -> String {
        let run = try run(id)
        let result = run.result.map { String(decoding: $0.data, as: UTF8.self) } ?? ""
        return "\(run.status) \(result)\(run.failure)"
    }

    func expectEqualReplicas() {
        let first = nodes[0].machine
        for machine in nodes.map(\.machine) {
            XCTAssertTrue(machine.hasSameState(as: first), "replicas are equal")
            XCTAssertEqual(machine.rememberedRuns.map(\.wholeState), first.rememberedRuns.map(\.wholeState))
            XCTAssertEqual(machine.rememberedRuns.map(\.history), first.rememberedRuns.map(\.history))
        }
    }
}

final class EngineRuns: FunctionRuns {
    private let engine: ExecutionMachine
    /// Runs that count as being only in the store.
    var evicted: Set<RunID> = []
    /// Each ends when the test calls it.
    var fetches: [() -> Void] = []

    init(_ engine: ExecutionMachine) { self.engine = engine }

    func run(_ id: RunID) -> WorkflowRun? { evicted.contains(id) ? nil : engine.function(id) }
    func needsFetch(_ id: RunID) -> Bool { evicted.contains(id) }

    func fetch(_ ids: [RunID], completion: @escaping () -> Void) {
        fetches.append { [unowned self] in
            evicted.subtract(ids)
            completion()
        }
    }

    func runs(ownedBy node: NodeID, _ incarnation: Incarnation) -> [RunID] {
        engine.functions(ownedBy: node) { $0 == incarnation }
    }

    var replicatedLimits: WorkflowLimits? { engine.limits }
}

extension ExecutionMachine {
    var rememberedRuns: [Execution] { cache.runs.filter { !$0.isForgotten } }

    /// As a node reads it from its store, with all runs in memory.
    func reloaded() throws -> ExecutionMachine {
        let copy = ExecutionMachine(group: group, limits: limits)
        copy.restore(storedState, namespaces: namespaces.all.map(\.record))
        let runs = try rememberedRuns.map { try Execution(of: $0.wholeState, id: $0.id, history: $0.history.bytes) }
        var totals = StoredTotals()
        totals.runningCounts[0] = runs.count(where: \.isRunning)
        totals.owners = runs.compactMap { run in run.swift.activeOwner.map { (run.id.index, $0) } }
        copy.restore(totals, remembering: runs)
        copy.cache.isComplete = true
        try copy.restore(storedSettings: try XCTUnwrap(storedSettings), requests: [])
        copy.proposals = proposals
        return copy
    }

    /// One for each run with a timer that is due. The engine fires all of that run's, whatever the position.
    func dueTimers(at milliseconds: Int64) -> [Command.TimerFire] {
        dueRuns(at: milliseconds, limit: 100).map { .init(run: RunID(group: group, index: $0), position: 0) }
    }

    var pendingTimerCount: Int { cache.runs.filter(\.isRunning).reduce(0) { $0 + $1.wholeState.timers.count } }
}

struct TestFailure: Error {
    var reason: String
    init(_ reason: String) { self.reason = reason }
}

/// Counts what happened outside of the history, by name.
final class Ledger: @unchecked Sendable {
    private let lock = NSLock()
    private var events: [String] = []

    func record(_ event: String) { lock.withLock { events.append(event) } }
    var all: [String] { lock.withLock { events } }
    func count(_ event: String) -> Int { all.count { $0 == event } }
}
