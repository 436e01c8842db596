import Foundation
import RaftoralBase
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

/// Draws workflows, and restarts each at each entry of its log, with the same or with edited code. Its effects have to be those
/// of an undisturbed run, unless it stalls without a wrong one. RAFTORAL_DRAWN_SEEDS=FIRST-LAST chooses other seeds.
final class GeneratedWorkflowTests: XCTestCase {
    func test_restartsAndEditsGiveTheEffectsOfAnUndisturbedRun() throws {
        let bounds = (ProcessInfo.processInfo.environment["RAFTORAL_DRAWN_SEEDS"] ?? "1-100").split(separator: "-")
            .compactMap { UInt64($0) }
        var counts: [String: Int] = [:]
        // These have found faults that few others find.
        let telling: [UInt64] = [
            120, 215, 229, 1_123, 1_585, 2_230, 2_412, 2_500, 3_216, 10_307, 11_033, 11_176, 23_526,
        ]
        for seed in telling + Array(bounds[0]...bounds[1]) {
            if let fault = try DrawnCase(seed: seed).firstFault(&counts) { XCTFail("seed \(seed): \(fault)") }
        }
        print("drawn workflows: \(counts.sorted { $0.key < $1.key }.map { "\($0.value) \($0.key)" })")
        XCTAssertGreaterThan(counts["ended", default: 0], 10 * counts["stalled", default: 0])
        for kind in [
            "stalled after an edit", "ended after an edit", "reached a limit", "with a cancelled parent",
            "took a new order",
        ] {
            XCTAssertGreaterThan(counts[kind, default: 0], 0, kind)
        }
    }

    func test_inAWorker_restartsEditsAndPausesGiveTheSameEffects() throws {
        try TestCluster.$isMirrored.withValue(true) {
            try test_restartsAndEditsGiveTheEffectsOfAnUndisturbedRun()
            try test_aPauseAtAnyEntryBeginsNoStep_andGivesTheEffectsOfAnUndisturbedRun()
        }
    }

    func test_aPauseAtAnyEntryBeginsNoStep_andGivesTheEffectsOfAnUndisturbedRun() throws {
        for seed: UInt64 in 1...40 { XCTAssertNil(try DrawnCase(seed: seed).firstFaultOfPauses(), "seed \(seed)") }
    }

    func test_runsOfLevel11FinishByTheirRules_alsoWithinAnUnsortedLoop() throws {
        var counts: [String: Int] = [:]
        for seed: UInt64 in [2_412, 11_176] + Array(1...20) {
            XCTAssertNil(try DrawnCase(seed: seed, level: Version.contractLevel).firstFault(&counts), "seed \(seed)")
        }
        XCTAssertGreaterThan(counts["ended", default: 0], 100)
        XCTAssertNil(counts["took a new order"])
    }

    func test_runsWithTheRulesOfLevel9Fail() throws {
        var counts: [String: Int] = [:]
        let faults = try (1...100).compactMap { try DrawnCase(seed: $0, level: 9).firstFault(&counts) }
        for kind in ["has a second key", "has the key of", "no undisturbed run", "has a second attempt"] {
            XCTAssertTrue(faults.contains { $0.contains(kind) }, kind)
        }
    }
}

private final class DrawnCase {
    private let seed: UInt64
    private let level: UInt32
    private var drawer: PieceDrawer
    private let piece: Piece
    private let endings: Set<Ending>
    /// The entry after which a client cancels the run.
    private let cancellation: Int?
    /// The client cancels its parent instead.
    private let hasParent: Bool
    private let checkpointCountMax: Int?

    init(seed: UInt64, level: UInt32 = Version.protocolLevel) {
        self.seed = seed
        self.level = level
        var drawer = PieceDrawer(random: SeededRandom(seed: seed), isStrict: seed.isMultiple(of: 2))
        var piece = drawer.workflow()
        var cancellation = drawer.chance(4) ? drawer.number(below: 10) : nil
        // The other seeds draw what they drew when they found their faults.
        let drawsMore = level == Version.protocolLevel && [0, 4].contains(seed % 5)
        var budget = 2
        if drawsMore { piece = drawer.withWaits(piece, budget: &budget) }
        hasParent = drawsMore && drawer.chance(4)
        if hasParent { cancellation = drawer.number(below: 10) }
        checkpointCountMax = drawsMore && drawer.chance(4) ? 3 + drawer.number(below: 6) : nil
        self.drawer = drawer
        self.piece = piece
        self.cancellation = cancellation
        endings = Ending.all(of: piece)
    }

    private var runOptions: RunOptions? {
        level == Version.protocolLevel && seed % 20 == 4 && !hasParent
            ? RunOptions(timeoutMilliseconds: 1 + seed % 150) : nil
    }

    private var mayEndEarly: Bool { piece.mayEndEarly || cancellation != nil || runOptions != nil }

    func firstFault(_ counts: inout [String: Int]) throws -> String? {
        for entry in 0..<200 {
            for isEdited in drawer.isStrict && checkpointCountMax == nil ? [false, true] : [false] {
                let trial = try Trial(
                    piece, drawer.isStrict, seed: seed << 8 + UInt64(entry), level, cancellation, hasParent: hasParent,
                    checkpointCountMax: checkpointCountMax, options: runOptions)
                defer { trial.cluster.crash(1) }
                let isOver = try !trial.advance(entryCount: entry)
                let fault = try isEdited ? deploy(trial, &counts) : restart(trial, &counts)
                if let fault { return "entry \(entry): \(fault)\n\(piece)\n\(try trial.description)" }
                if isOver { return nil }
            }
        }
        return "the run does not end"
    }

    func firstFaultOfPauses() throws -> String? {
        var counts: [String: Int] = [:]
        for entry in 0..<200 {
            let trial = try Trial(piece, drawer.isStrict, seed: seed << 8 + UInt64(entry), level, cancellation)
            defer { trial.cluster.crash(1) }
            guard try trial.advance(entryCount: entry),
                trial.cluster.execute(.pause(request: .init(workflowID: "w"))) == .done
            else { return nil }
            let begun = trial.world.attemptCount
            try trial.advance()
            if drawer.chance(3) { try trial.restart(with: piece) }
            try trial.advance()
            guard trial.world.attemptCount == begun,
                trial.cluster.execute(.unpause(request: .init(workflowID: "w"))) == .done
            else { return "entry \(entry): the run has continued in its pause\n\(piece)" }
            // A restart would hide that the end of the pause has not woken the code.
            let restarts = drawer.chance(2)
            try trial.advance(entryCount: restarts ? drawer.number(below: 6) : 10_000)
            if !restarts { try trial.followAdvice(with: piece) }
            if let fault = try restarts ? restart(trial, &counts) : trial.fault(among: endings) {
                return "entry \(entry): \(fault)\n\(piece)\n\(try trial.description)"
            }
        }
        return "the run does not end"
    }

    private func restart(_ trial: Trial, _ counts: inout [String: Int]) throws -> String? {
        try trial.restart(with: piece)
        try trial.advance(entryCount: drawer.number(below: 6))
        try trial.restart(with: piece)
        try trial.advance()
        if try trial.followAdvice(with: piece) { counts["took a new order", default: 0] += 1 }
        if try StallCause(reason: trial.stall) == .fullHistory {
            counts["reached a limit", default: 0] += 1
            if let fault = try trial.fault(among: endings) { return fault }
            trial.cancel()
            try trial.advance()
            return try trial.fault(among: endings)
        }
        if hasParent { counts["with a cancelled parent", default: 0] += 1 }
        let stall = try trial.stall
        counts[stall.isEmpty ? "ended" : piece.isLossy ? "refused a value" : "stalled", default: 0] += 1
        // No right result exists if the order of a loop decides where it ends, or if an actor decides a race.
        // Nor does a history tell a wait beside a loop from the wait of its first item.
        if !stall.isEmpty, !piece.isLossy, !stall.contains("beside another id"),
            !(mayEndEarly && (piece.hasLoop || piece.hasActor))
        {
            return "needless stall: \(stall)"
        }
        return try trial.fault(among: endings)
    }

    private func deploy(_ trial: Trial, _ counts: inout [String: Int]) throws -> String? {
        let changesSignals = drawer.chance(4)
        let edited = changesSignals ? piece : drawer.edited(piece)
        let newEndings = Ending.all(of: edited)
        // In a run of an earlier level, nothing knows of a running step, unless the new code comes to it again.
        let running = level < Version.attemptsLevel ? try trial.unrecordedEffects : []
        guard running.isEmpty || !mayEndEarly && newEndings.contains(where: { running.isSubset(of: $0.effects) }) else {
            return nil
        }
        trial.world.forgetTimes()
        let verdict = try trial.verdict(on: edited, changesSignals: changesSignals)
        try trial.restart(with: edited, changesSignals: changesSignals)
        try trial.advance()
        let diverges = try StallCause(reason: trial.stall) == .nonDeterminism
        if let verdict, !piece.hasLoop, !piece.hasActor, diverges == (verdict == .same) {
            return "the check says \(verdict)\nedited: \(edited)"
        }
        counts[try trial.stall.isEmpty ? "ended after an edit" : "stalled after an edit", default: 0] += 1
        if try !trial.stall.isEmpty {
            trial.world.forgetTimes()
            try trial.restart(with: piece)
            try trial.advance()
        }
        return try trial.fault(among: endings.union(newEndings), mayWait: changesSignals).map {
            "\($0)\nedited: \(edited)"
        }
    }
}

/// One run of a drawn workflow, with its clients and its operator.
private final class Trial {
    let world: World
    let cluster: TestCluster
    private let isStrict: Bool
    private let cancellation: Int?
    private var entryCount = 0
    private var allowsNewOrder = false
    private let id: RunID
    private let parent: RunID?

    init(
        _ piece: Piece, _ isStrict: Bool, seed: UInt64, _ level: UInt32, _ cancellation: Int?, hasParent: Bool = false,
        checkpointCountMax: Int? = nil, options: RunOptions? = nil
    ) throws {
        var limits = WorkflowLimits()
        if let checkpointCountMax { limits.checkpointCountPerRunMax = checkpointCountMax }
        world = World(seed: seed)
        self.isStrict = isStrict
        self.cancellation = cancellation
        let cluster = TestCluster(
            nodeCount: 1, limits: limits, registry: Self.registry(piece, DrawnCode(world: world, isStrict: isStrict)),
            level: level)
        self.cluster = cluster
        world.clock = cluster.clock
        parent = try hasParent ? cluster.startRun(DrawnParent.workflowType, id: "parent") : nil
        if hasParent { cluster.run { cluster[1].machine.run(workflowID: "w") == nil } }
        // A repeated proposal overtakes others.
        cluster.fault = { [world] _ in world.random.next() % 10 == 0 ? .outcomeUnknown("no leader") : nil }
        let start = Command.Start(
            workflowID: "w", type: "code", version: 1, input: .null, owner: 1, ownerIncarnation: 1, options: options)
        if !hasParent { cluster.apply(.start(start)) }
        id = try XCTUnwrap(cluster[1].machine.run(workflowID: "w")).id
        for part in piece.all {
            switch part {
            case .signal(let number): later { $0.signal("\(number)", #"{"by":"Ada"}"#) }
            case .select(let number, _):
                later { $0.signal("\(number)", #"{"by":"Ada"}"#) }
                later { $0.update("\(number)") }
            default: break
            }
        }
    }

    private func later(_ send: @escaping (TestCluster) -> Void) {
        _ = cluster.clock.schedule(after: 3 * world.duration().nanoseconds) { [unowned cluster] in send(cluster) }
    }

    func cancel() {
        cluster.execute(.cancel(request: .init(workflowExecution: .init(workflowID: parent == nil ? "w" : "parent"))))
    }

    private static func registry(_ piece: Piece, _ code: DrawnCode, allowsNewOrder: Bool = false) -> WorkflowRegistry {
        var registry = WorkflowRegistry.of(isStrict: code.isStrict) { context in
            if allowsNewOrder { context.allowNewOrder() }
            try await code.run(piece, context, nil)
            return 0
        }
        registry.register(DrawnParent())
        return registry
    }

    var stall: String { get throws { try XCTUnwrap(cluster[1].machine.run(id.index)).swift.stallReason } }

    var unrecordedEffects: Set<String> {
        get throws {
            let run = try cluster.run(id)
            let recorded = Set(run.records.filter { $0.kind == .step }.map { StepKeys(run)[$0] })
            return Set(world.effects.filter { !recorded.contains($0.key) }.values)
        }
    }

    /// False: the run has come to rest before. Half of the time, the code gets to react to the last entry.
    @discardableResult
    func advance(entryCount count: Int = 10_000) throws -> Bool {
        let end = entryCount + count
        while entryCount < end {
            let before = entryCount
            cluster.run {
                entryCount += 1
                return false
            }
            if entryCount == before { return false }
            answerLostAttempts()
            if before == cancellation { cancel() }
        }
        if world.random.next() % 2 == 0 { cluster.loop.run() }
        return true
    }

    private func answerLostAttempts() {
        for step in cluster.pausedSteps(id) {
            guard let run = try? cluster.run(id), let position = UInt32(step.id.prefix { $0 != "/" }),
                run.pauses[position]?.errorType == StepPause.interruptedType
            else { continue }
            world.attempted = []
            cluster.answer(step, .retry)
        }
    }

    func restart(with piece: Piece, changesSignals: Bool = false) throws {
        guard try !cluster.run(id).status.isEnded else { return }
        let code = DrawnCode(world: world, isStrict: isStrict, changesSignals: changesSignals)
        try cluster.deploy(Self.registry(piece, code, allowsNewOrder: allowsNewOrder), for: id)
        if let parent { try cluster.changeOwner(parent, to: 1) }
    }

    /// Deploys the call that the stall of an unsorted loop names. Returns false if the run has no such stall.
    @discardableResult
    func followAdvice(with piece: Piece) throws -> Bool {
        guard try stall.contains("allowNewOrder") else { return false }
        allowsNewOrder = true
        try restart(with: piece)
        try advance()
        return true
    }

    /// Nil for a run that has ended.
    func verdict(on piece: Piece, changesSignals: Bool) throws -> RunReplay.Outcome? {
        guard try !cluster.run(id).status.isEnded else { return nil }
        let (code, clock) = (
            DrawnCode(world: World(seed: 1), isStrict: isStrict, changesSignals: changesSignals), TestClock()
        )
        code.world.clock = clock
        return try cluster.verdict(on: id, with: Self.registry(piece, code), clock)
    }

    /// - Parameter mayWait: for a signal that fits.
    func fault(among endings: Set<Ending>, mayWait: Bool = false) throws -> String? {
        if let fault = world.faults.first { return fault }
        let (run, effects) = (try cluster.run(id), Set(world.effects.values))
        // A cancellation ends a pause, and the code cannot know that such a step has acted.
        if run.cancelIndex > 0,
            run.records.contains(where: { $0.failure.contains("single attempt") || $0.failure.contains("stored") })
        {
            return nil
        }
        let status: Ending.Status? = [
            .completed: .completed, .failed: .failed, .cancelled: .cancelled, .timedOut: .cancelled,
        ][run.status]
        if status == nil, try stall.isEmpty, !mayWait { return "the run neither ends nor stalls" }
        if let parent, try cluster.run(parent).status.isEnded != run.status.isEnded {
            return "the parent and its child do not end together"
        }
        if let parent, status == nil, try cluster.run(parent).cancelIndex > 0, run.cancelIndex == 0 {
            return "the cancellation has not reached the child"
        }
        let isPossible = endings.contains {
            status == nil ? effects.isSubset(of: $0.effects) : $0.status == status && $0.effects == effects
        }
        return isPossible ? nil : "no undisturbed run is \(run.status) with \(effects.sorted())"
    }

    var description: String {
        get throws {
            let run = try cluster.run(id)
            let lines = run.records.map {
                "\($0.position) \(Call($0).title), entry \($0.index), epoch \($0.epoch), \($0.call.text) \($0.failure)"
            }
            return (lines + ["cancelled at \(run.cancelIndex)", run.failure] + cluster[1].messages).joined(
                separator: "\n")
        }
    }
}
