import RaftoralBase
import RaftoralEngineMessages
import RaftoralFeatures
import RaftoralMessages
import RaftoralModel
import RaftoralRaft
import RaftoralStorage
import RaftoralStorageTesting
import XCTest

@testable import RaftoralCluster
@testable import RaftoralEngine
@testable import RaftoralMigrations
@testable import RaftoralWorkflows

/// Applies commands one after the other to a machine that has a state store.
final class Bench {
    enum Format {
        /// A cluster that release 0.1.0 has begun.
        case former
        case engine
    }

    private(set) var machine: EngineMachine
    let store: StateStore
    var index: LogIndex = 0
    var time: Int64 = 1000
    private(set) var effects: [Effect] = []
    private let work = ManualWork()
    private let limits: WorkflowLimits

    static let features: [any Feature.Type] = [Visibility.self, LegacyState.self]

    init(_ format: Format = .former, limits: WorkflowLimits = WorkflowLimits()) {
        var limits = limits
        limits.cachedHistoryByteCountMax = 1 << 40
        self.limits = limits
        machine = EngineMachine(group: 1, features: Self.features, limits: limits)
        var random = SeededRandom(seed: 1)
        if format == .engine { machine.begin(level: Version.protocolLevel, milliseconds: 0, random: &random) }
        let configuration = NodeConfiguration(address: HostPort(host: "", port: 0), dataDirectory: "")
        let schema = EngineMachine.machines(features: Self.features, configuration).schema
        guard let store = try? StateStore(1, directory: "/state", schema: schema, disk: MemoryDisk(), work: work) else {
            invariantBroken("a store in memory opens")
        }
        self.store = store
    }

    deinit { store.close() }

    var engine: ExecutionMachine { machine.engine }

    @discardableResult
    func apply(_ command: Command, origin: ProposalID? = nil) -> CommandResult {
        index = index + 1
        fetch { engine.collectNeeds(of: command, at: time, &$0) }
        let result = engine.apply(command, ApplyContext(group: 1, index: index, timeMilliseconds: time, origin: origin))
        effects = engine.takeFunctionEffects()
        return result.result
    }

    func settle(_ limits: WorkflowLimits = WorkflowLimits(), key: SipKey = SipKey(low: 5, high: 6)) {
        let settings = MachineSettings(limits, requestKey: key)
        XCTAssertEqual(apply(.settings(Command.Settings(encoded: settings.encoded()))), .recorded)
    }

    func convert(count: UInt32) { perform(.adoptFunctions(.init(count: count))) }

    func perform(_ command: ExecutionCommand) {
        index = index + 1
        let context = ApplyContext(group: 1, index: index, timeMilliseconds: time)
        XCTAssertEqual(engine.apply(command, context).result, .done)
        effects = engine.takeFunctionEffects()
    }

    func start(
        _ id: String = "w", type: String = "t", owner: NodeID = 1, incarnation: Incarnation = 1,
        requestID: String = "", options: RunOptions? = nil
    ) -> CommandResult {
        apply(
            .start(
                Command.Start(
                    workflowID: id, type: type, version: 1, input: json("1"), owner: owner,
                    ownerIncarnation: incarnation, requestID: requestID, options: options)))
    }

    func run(_ id: String = "w", owner: NodeID = 1, incarnation: Incarnation = 1) throws -> RunID {
        guard case .started(let run, _) = start(id, owner: owner, incarnation: incarnation) else {
            throw NotStarted()
        }
        return run
    }

    func checkpoint(
        _ run: RunID, _ position: UInt32, _ value: String = "1", epoch: Epoch = 1,
        kind: CheckpointKind = .step, key: String = "k", failure: String = ""
    ) -> CommandResult {
        let value = failure.isEmpty ? json(value) : nil
        return apply(
            .checkpoint(
                Command.Checkpoint(
                    run: run, epoch: epoch, position: position, kind: kind, key: key, value: value,
                    failure: failure)))
    }

    func end(_ run: RunID, _ status: WorkflowStatus = .completed, epoch: Epoch = 1) -> CommandResult {
        apply(.end(Command.End(run: run, epoch: epoch, status: status, result: json("2"))))
    }

    func change(
        _ run: RunID, from: NodeID = 1, to: NodeID = 2, incarnation: Incarnation = 1, epoch: Epoch = 1
    ) -> CommandResult {
        apply(
            .ownerChange(
                Command.OwnerChange(
                    run: run, oldOwner: from, newOwner: to, newOwnerIncarnation: incarnation,
                    reason: .nodeFailure, epoch: epoch)))
    }

    func timer(_ run: RunID, _ position: UInt32, _ milliseconds: UInt64, epoch: Epoch = 1) -> CommandResult {
        apply(
            .timerStart(
                Command.TimerStart(
                    run: run, epoch: epoch, position: position, key: "k", durationMilliseconds: milliseconds)))
    }

    func fire(_ run: RunID, _ position: UInt32) -> CommandResult {
        apply(.timerFire(Command.TimerFire(run: run, position: position)))
    }

    func put(_ key: String, _ value: String, requestID: String = "") -> CommandResult {
        apply(.variablePut(PutRequest(key: key, value: Array(value.utf8), requestID: requestID)))
    }

    func swap(_ key: String, _ expected: UInt64, _ value: String, requestID: String = "") -> CommandResult {
        apply(
            .variableCompareAndSwap(
                CompareAndSwapRequest(
                    key: key, expectedRevision: expected, value: Array(value.utf8), requestID: requestID)))
    }

    func delete(_ key: String, requestID: String = "") -> CommandResult {
        apply(.variableDelete(DeleteRequest(key: key, requestID: requestID)))
    }

    func get(_ run: RunID) throws -> WorkflowRun { try XCTUnwrap(machine.find(run)) }

    /// No node executes a run of the former format, so its commands have no effects.
    func expect(_ expected: [Effect], line: UInt = #line) {
        XCTAssertEqual(effects, engine.formerRuns == nil ? expected : [], line: line)
    }

    // MARK: - The store

    func save() throws {
        var batch = StateBatch(
            head: StateHead(metadata: SnapshotMetadata(index: index, term: 1, confState: ConfState()), digest: 0))
        machine.fill(&batch)
        var result: Result<Void, StorageError>?
        store.apply(batch) { result = $0 }
        work.runUntilIdle()
        try XCTUnwrap(result).get()
        machine.didStore()
    }

    private func fetch(_ collect: (inout Needs) -> Void) {
        var fetch = Fetch(group: 1, limits: limits)
        collect(&fetch.needs)
        guard fetch.needs.count > 0 else { return }
        guard let result = try? store.inspect(fetch.perform), result.failures.isEmpty else {
            return XCTFail("the store cannot be read")
        }
        result.give(to: engine)
        self.fetch(collect)
    }

    /// From level 7 on a machine loads no run by itself.
    func fetchAll() throws {
        guard engine.rules.readsStore, let database = try store.load()?.database else { return }
        let all = try RunReader(database, group: 1).indexes(where: "1")
        fetch { $0.names = all.filter { engine.cache[$0] == nil }.map(RunName.index) }
    }

    /// Saves the changes, and goes on with the machine that the store gives, which must be the same.
    func restart(file: StaticString = #filePath, line: UInt = #line) throws {
        try save()
        let loaded = EngineMachine(group: 1, features: Self.features, limits: limits)
        loaded.take(try loaded.preparation(try XCTUnwrap(try store.load())))
        try fetchAll()
        let before = machine
        machine = loaded
        try fetchAll()
        XCTAssertEqual(loaded.text, before.text, file: file, line: line)
        XCTAssertTrue(engine.hasSameState(as: before.engine), file: file, line: line)
        XCTAssertEqual(loaded.remembered.map(\.wholeState), before.remembered.map(\.wholeState), file: file, line: line)
        XCTAssertEqual(loaded.remembered.map(\.history), before.remembered.map(\.history), file: file, line: line)
    }
}

extension EngineMachine {
    var former: LegacyState? { engine[LegacyState.self] }

    var remembered: [Execution] { engine.cache.runs.filter { !$0.isForgotten } }

    /// Of both formats, oldest first.
    var allRuns: [WorkflowRun] {
        ((former?.runs.all.values.map { $0 } ?? []) + remembered.compactMap(\.wholeFunction)).sorted {
            $0.id < $1.id
        }
    }

    func find(_ id: RunID) -> WorkflowRun? { allRuns.first { $0.id == id } }
    func newestRun(_ workflowID: String) -> WorkflowRun? { allRuns.last { $0.workflowID == workflowID } }
    var byteCount: Int { engine.byteCount + engine.otherByteCount }

    /// What `hasSameState` compares only by its size.
    var text: String {
        let answers = former.map { state in state.answers.order.map { "\($0) \(String(describing: state.answers[$0]))" }
        }
        return "\(allRuns.map(\.text)) \(answers ?? []) \(engine.variables.revision) \(engine.otherByteCount)"
    }
}

extension WorkflowRun {
    var text: String {
        // Release 0.1.0 has not stored it.
        var records = records
        for index in records.indices { records[index].begunMilliseconds = nil }
        return """
            \(id) \(workflowID) \(type) \(version) \(input) \(requestID) \(trace?.description ?? "") \(startedMilliseconds) \
            \(status) \(owner) \(ownerIncarnation) \(epoch) \(endedMilliseconds) \(endedIndex) \(String(describing: result)) \
            \(failure) \(stalled) \(byteCount) \(records)
            """
    }
}

func json(_ text: String) -> Payload { Payload(data: Array(text.utf8)) }

struct NotStarted: Error {}
