import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralRemoteRuntime
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

/// Stands between a replica and a runtime as a worker's session does: the runtime gets only deltas, as bytes. By lot they come in tiny
/// pages, for several entries at once, and whole again.
final class MirrorLink {
    let runs = HeldRuns()
    private let machine: ExecutionMachine
    private let owner: RunOwner
    private var feeds: [RunID: RunFeed] = [:]
    private var changed: Set<RunID> = []
    private var random: SeededRandom

    init(_ machine: ExecutionMachine, _ owner: RunOwner, seed: UInt64) {
        self.machine = machine
        self.owner = owner
        random = SeededRandom(seed: seed)
        runs.replicatedLimits = MirroredLimits(machine.limits).applied(to: machine.limits)
    }

    /// - Parameters:
    ///   - run: whose command has been applied.
    ///   - mayWait: another entry follows at once.
    func follow(_ effects: [Effect], of run: RunID?, mayWait: Bool, _ runtime: WorkflowRuntime) {
        changed.formUnion(effects.map(\.runID) + [run].compactMap { $0 })
        if mayWait, random.next() % 2 == 0 { return }
        let ids = changed.sorted()
        changed = []
        for id in ids {
            do { try send(id, runtime) } catch { XCTFail("\(error)") }
        }
    }

    private func send(_ id: RunID, _ runtime: WorkflowRuntime) throws {
        guard let run = machine.function(id), run.status == .running, run.stalled.isEmpty, run.isDue,
            RunOwner(node: run.owner, incarnation: run.ownerIncarnation) == owner
        else {
            feeds[id] = nil
            runs.remove(id)
            return runtime.handle([.forgotten(id)])
        }
        let feed = (random.next() % 8 == 0 ? nil : feeds[id]) ?? RunFeed()
        feeds[id] = feed
        var effects: [Effect] = []
        var hasMore = true
        while hasMore {
            var budget = random.next() % 4 == 0 ? 1 : 1 << 20
            let page = try RunDelta(decoding: feed.next(of: run, RunConditions(), budget: &budget).encoded())
            hasMore = page.hasMore
            if let mirror = try runs.take(page, &effects) { runtime.adopt(mirror) }
        }
        if random.next() % 64 == 0 { XCTAssertEqual(try XCTUnwrap(runs.run(id)).differences(from: run), []) }
        runtime.handle(effects)
    }
}

extension Effect {
    fileprivate var runID: RunID {
        switch self {
        case .execute(let id), .checkpointRecorded(let id, _), .waiting(let id), .completed(let id, _), .ended(let id),
            .ownerChanged(let id, _, _), .stalled(let id), .cancelRequested(let id), .changed(let id),
            .forgotten(let id):
            id
        }
    }
}

extension WorkflowRun {
    /// What no runtime reads, so that a mirror lacks it.
    static let unmirroredFields: Set = [
        "endedMilliseconds", "endedIndex", "result", "failure", "droppedRecordCount", "feed", "progressPosition",
        "lastValues", "inbox.waits", "inbox.arrivalCount",
    ]

    /// All its other stored properties, whatever they are, as texts.
    var fields: [String: String] {
        var all = storedFields(of: self)
        all["inbox"] = nil
        for (name, value) in Mirror(reflecting: self).children where name == "inbox" {
            for (name, text) in storedFields(of: value) { all["inbox.\(name)"] = text }
        }
        return all.filter { !Self.unmirroredFields.contains($0.key) }
    }

    func differences(from original: WorkflowRun) -> [String] {
        let own = fields
        return original.fields.filter { own[$0.key] != $0.value }.map {
            "\($0.key): \(own[$0.key] ?? "") instead of \($0.value)"
        }.sorted()
    }
}

func storedFields(of value: Any) -> [String: String] {
    Dictionary(uniqueKeysWithValues: Mirror(reflecting: value).children.map { ($0.label ?? "", text(of: $0.value)) })
}

/// The same for equal sets and dictionaries.
private func text(of value: Any) -> String {
    if value is RunFeed { return "" }
    if let bytes = value as? [UInt8] { return String(decoding: bytes, as: UTF8.self) }
    let mirror = Mirror(reflecting: value)
    guard !mirror.children.isEmpty else { return "\(value)" }
    // Only the node judges a signal by the time of its arrival, so a worker is not told.
    let mirrored = mirror.children.filter { $0.label != "arrivalMilliseconds" }
    let parts = mirrored.map { "\($0.label ?? ""):\(text(of: $0.value))" }
    let isUnordered = mirror.displayStyle == .dictionary || mirror.displayStyle == .set
    return "(\((isUnordered ? parts.sorted() : parts).joined(separator: " ")))"
}
