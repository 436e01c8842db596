import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage

/// The leader searches the store for the runs that a halving has given away, and proposes to drop them. Each read waits until the
/// store has the last entry, so the disk sets the pace. A new leader searches again from the beginning.
///
/// - The whole namespace freezes, and `end_split` narrows its range on each side. The new group gets the upper half, so
///   a shard keeps its first hash permanently.
/// - Runs outside the range are *strays*. No entry and no call finds them, so they never change. An id or a task token
///   of the other half gets `moved`. A log index or a run id alone gets "not found", because replicas differ in the
///   expired runs that they still have.
/// - Queries skip strays by an SQL function of the workflow id (`OwnedRows`). So no store is migrated.
/// - The leader searches its store, and names the strays in `drop_strays` entries. Running ones come first. An entry
///   reads only the runs that sums count, and the next batch of the store deletes them all.
/// - Until its strays are gone, a shard counts too much, which never exceeds a limit. It cannot be split again before
///   that.
/// - A group that is recovered from before a halving narrows its range before it serves.
///
/// Replicas cannot delete at their own pace, as they do for a whole namespace: their sums would differ, and so would
/// their decisions.
final class StrayDropper: EffectJob {
    private let group: any Group
    private let machine: EngineMachine
    private var searches: [Namespace.Number: StraySearch] = [:]
    /// False saves the leader from looking at all namespaces.
    private var mayHaveStrays = true
    private let job: LeaderJob

    init(_ group: any Group, _ machine: EngineMachine) {
        (self.group, self.machine, job) = (group, machine, LeaderJob(group))
    }

    func handle(_ effects: [ExecutionEffect]) { if case .ownershipChanged? = effects.last { mayHaveStrays = true } }
    func didInstallSnapshot() { mayHaveStrays = true }

    func tick() {
        guard mayHaveStrays, group.node.phase == .running, let attempt = job.begin() else { return }
        let open = machine.engine.namespaces.all.filter(\.hasStrays).map { namespace in
            searches[namespace.number].flatMap { $0.range == namespace.range ? $0 : nil } ?? StraySearch(namespace)
        }
        guard let search = open.first(where: \.isAmongRunning) ?? open.first else {
            (mayHaveStrays, searches) = (false, [:])
            return attempt.end()
        }
        let isDiskFull = group.diskProblem != nil
        group.readStore(after: machine.engine.changedIndex, until: nil) { database throws(StorageError) in
            var next = search
            return (try next.advance(in: database, isDiskFull: isDiskFull), next)
        } completion: { [self] (result: Result<(ExecutionCommand.DropStrays, StraySearch), StorageError>) in
            switch result {
            case .success(let (drop, next)): propose(drop, before: next, attempt)
            case .failure(let error):
                attempt.end()
                group.node.stop(ifFatal: error)
            }
        }
    }

    private func propose(_ drop: ExecutionCommand.DropStrays, before next: StraySearch, _ attempt: LeaderJob.Attempt) {
        guard drop.isLast || drop.runCount > 0 else { return resume(at: next, attempt) }
        group.propose(.dropStrays(drop), in: next.name) { [self] result in
            guard case .success(.done) = result else {
                reached("the proposal to drop strays fails")
                return attempt.end()
            }
            if drop.isLast {
                group.node.log(.notice, "deleted the runs of the other half", ["namespace": "\(next.name)"])
            }
            resume(at: next, attempt)
        }
    }

    private func resume(at next: StraySearch, _ attempt: LeaderJob.Attempt) {
        searches[next.number] = next
        attempt.end()
        tick()
    }
}

/// A place in the runs of a namespace. Running ones come first and then the latest ends, because limits may count them.
/// Strays never change, so none can get behind this place.
struct StraySearch: Sendable {
    /// The runs of the other half that one log entry deletes after a halving.
    static let droppedRunCountMax = 512
    /// The histories of the runs that one log entry deletes after a halving. The run that exceeds this is the last one.
    static let droppedByteCountMax: Int64 = 8 << 20
    /// The journal of so many deletions fits into the reserve of a full disk.
    private static let droppedRunCountOnFullDisk = 8
    private static let rowCountPerRead = 4 * droppedRunCountMax

    private struct Pass {
        let section: RunSection
        let isOfRunning: Bool
        /// The last row that the pass has seen.
        var end: Int64
        var run = Int64.max
    }

    let name: String
    let number: Namespace.Number
    let range: HashRange
    private let owned: OwnedRows
    private var passes: [Pass]

    init(_ namespace: Namespace) {
        (name, number, range, owned) = (namespace.name, namespace.number, namespace.range, OwnedRows(namespace))
        passes = [true, false].flatMap { isOfRunning in
            RunKind.sections(of: namespace.number).map {
                Pass(section: $0, isOfRunning: isOfRunning, end: RunTables.openMilliseconds - (isOfRunning ? 0 : 1))
            }
        }
    }

    var isAmongRunning: Bool { passes.first?.isOfRunning == true }

    /// Returns the strays among the next rows.
    mutating func advance(in database: StateDatabase, isDiskFull: Bool) throws(StorageError)
        -> ExecutionCommand.DropStrays
    {
        var drop = ExecutionCommand.DropStrays(number: number, hashRange: range)
        let countMax = isDiskFull ? Self.droppedRunCountOnFullDisk : Self.droppedRunCountMax
        var byteCount: Int64 = 0
        while let pass = passes.first {
            let rows = try rows(of: pass, in: database)
            for row in rows {
                (passes[0].end, passes[0].run) = (row.end, row.run)
                guard !owned.contains(id: row.id) else { continue }
                let index = LogIndex(UInt64(truncatingIfNeeded: row.run))
                let stored = try RunReader(database, group: .firstWorkflows).runWithoutEvents(index)
                // An entry that needs a run which cannot be decoded would stop the nodes.
                let run = try? stored?.get()
                if run?.isInSums == true { drop.countedRuns.append(index) } else { drop.otherRuns.append(index) }
                byteCount += Int64(run?.fetchedByteCount ?? 0)
                if drop.runCount >= countMax || byteCount > Self.droppedByteCountMax { return drop }
            }
            guard rows.count < Self.rowCountPerRead else { return drop }
            passes.removeFirst()
        }
        drop.isLast = true
        return drop
    }

    private func rows(of pass: Pass, in database: StateDatabase) throws(StorageError) -> [(
        end: Int64, run: Int64, id: String
    )] {
        var found: [(end: Int64, run: Int64, id: String)] = []
        // SQLite seeks to a rowid only behind an equality.
        for condition in ["closed_ms = ?2 AND run < ?3", "closed_ms < ?2"].prefix(pass.isOfRunning ? 1 : 2) {
            try database.each(
                """
                SELECT closed_ms, run, workflow_id FROM run_states INDEXED BY states_by_end WHERE namespace = ?1 AND \(condition)
                ORDER BY closed_ms DESC, run DESC LIMIT ?4
                """,
                [.int(pass.section), .integer(pass.end), .integer(pass.run), .int(Self.rowCountPerRead - found.count)]
            ) { found.append(($0.integer(0), $0.integer(1), $0.text(2))) }
        }
        return found
    }
}

extension ExecutionCommand.DropStrays {
    fileprivate var runCount: Int { countedRuns.count + otherRuns.count }
}
