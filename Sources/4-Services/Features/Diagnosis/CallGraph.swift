import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Which runs wait for which, from the holders of keys on. A run that the graph lacks counts as one that will end, so a bounded
/// search may miss a cycle, and invents none.
struct CallGraph {
    /// Keys of objects that the report of a cycle names.
    private static let namedKeyCountMax = 8

    private var waits: [UTF8Key: KeyWait] = [:]

    init(_ found: [KeyWait] = []) { add(found) }

    var count: Int { waits.count }

    mutating func add(_ found: [KeyWait]) {
        for wait in found { waits[UTF8Key(wait.workflowID)] = wait }
    }

    /// The awaited workflows that the graph lacks.
    var openEnds: Set<UTF8Key> {
        Set(waits.values.flatMap(\.awaitedIDs).map { UTF8Key($0) }).subtracting(waits.keys)
    }

    /// The runs that no open end can free.
    private var blocked: [UTF8Key: KeyWait] {
        var waiters: [UTF8Key: [UTF8Key]] = [:]
        for (id, wait) in waits {
            for awaited in wait.awaitedIDs { waiters[UTF8Key(awaited), default: []].append(id) }
        }
        var rest = waits
        var free = Array(openEnds)
        while let id = free.popLast() {
            rest[id] = nil
            free += waiters.removeValue(forKey: id) ?? []
        }
        return rest
    }

    /// The holders of each cycle. Those that only wait behind one are left out, because their termination would not end it.
    var cycles: [[KeyWait]] {
        var unvisited = blocked
        var found: [[KeyWait]] = []
        for start in unvisited.keys.ordered() {
            var path: [KeyWait] = []
            var next = start
            while let wait = unvisited.removeValue(forKey: next) {
                path.append(wait)
                next = UTF8Key(wait.awaitedIDs.first ?? "")
            }
            let holders = path.drop(while: { !$0.workflowID.isExactly(next.text) }).filter(\.holdsKey)
            if !holders.isEmpty { found.append(holders.ordered { UTF8Key($0.workflowID) < UTF8Key($1.workflowID) }) }
        }
        return found
    }

    /// Cycles whose first keys are of one class are one problem.
    func problems(in namespace: String) -> [WorkflowProblem] {
        cycles.map { holders -> WorkflowProblem in
            let objects = holders.prefix(Self.namedKeyCountMax).compactMap { ObjectID(ofCall: $0.workflowID) }
            let keys = objects.map(\.keyAndClass).joined(separator: ", ") + (holders.count > objects.count ? ", …" : "")
            return WorkflowProblem(
                reason: .deadlock, namespace: namespace, count: UInt64(holders.count),
                summary: holders.count == 1
                    ? "A deadlock: a call holds the key \(keys), and waits for a call that needs this key."
                    : "A deadlock: calls hold the keys \(keys), and wait for calls that need these keys.",
                remedy:
                    "Waiting will not help. Cancel or terminate one call of each cycle; its steps are not undone. "
                    + "Then change the methods to start such calls without awaiting them, or make the calls from a function.",
                query: Explanation.query(runIDs: holders.map(\.runUUID)),
                workflowTypes: objects.prefix(1).map(\.className), cause: "keys", workflowID: holders[0].workflowID,
                runID: holders[0].runUUID)
        }.joinedBySubject
    }
}

extension WaitSurvey {
    /// Follows the waits of these runs as far as this shard has the awaited ones.
    func keyWaits(from starts: [LogIndex], in namespace: Namespace.Number) throws(StorageError) -> [KeyWait] {
        var pending = Array(starts.reversed())
        var seen: Set<LogIndex> = []
        var found: [KeyWait] = []
        var room = Self.blockedByteCountMax
        while seen.count < DeadlockSearch.deadlockRunCountMax, let index = pending.popLast() {
            guard seen.insert(index).inserted, let run = try run(index) else { continue }
            var ids = awaitedChildren(of: run)
            if run.call.waitsForKey, let holder = try holder(ofKeyOf: run) { ids = [holder.request.workflowID] }
            guard !ids.isEmpty else { continue }
            let wait = KeyWait(
                workflowID: run.request.workflowID, runUUID: run.state.runID, awaitedIDs: ids,
                holdsKey: run.call.place?.hasKey == true)
            room -= wait.encoded().count
            guard room >= 0 else { break }
            found.append(wait)
            pending += try newestRuns(of: ids, in: namespace)
        }
        return found
    }

    func newestRuns(of workflowIDs: [String], in namespace: Namespace.Number) throws(StorageError) -> [LogIndex] {
        var found: [LogIndex] = []
        for id in workflowIDs.prefix(DeadlockSearch.deadlockRunCountMax) {
            if let index = try reader.index(of: .newest(namespace, UTF8Key(id))) { found.append(index) }
        }
        return found
    }

    /// Empty if something other than a child may let the run continue.
    ///
    /// A method may start a call of its own key, and then wait for a signal. The history does not tell that from a wait for the
    /// call. So children that outlive the run do not count.
    private func awaitedChildren(of run: Execution) -> [String] {
        guard run.waitsOnlyForChildren else { return [] }
        return run.children.open.filter { $0.parentClosePolicy != .abandon }.map(\.execution.workflowID)
    }
}
