import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralStorage
import RaftoralWorkflows

/// The key of an object for which a call has waited for a while.
struct AwaitedKey {
    let holder: LogIndex
    let waiterCount: Int64
    /// The time since which the first call has waited.
    let sinceMilliseconds: Int64
}

// The waiting calls of all keys of a class are one group, so that the groups do not grow with the keys. That group is never stuck,
// or one blocked key would bring the healthy calls of the others into the filters of batch jobs. The problems name the holders.
extension WaitSurvey {
    /// Keys of objects that one diagnosis examines in a namespace: those whose calls have waited longest.
    private static let awaitedKeyCountMax = 1_000
    /// A diagnosis examines the key of an object when a call has waited so long for it.
    private static let keyWaitMillisecondsMin: Int64 = 10_000

    private static let places =
        "FROM run_tasks WHERE namespace = ? AND queue = '' AND kind = \(Objects.placeKind) AND priority = 0"

    /// The key with the longest wait comes first.
    func awaitedKeys(in namespace: Namespace.Number) throws(StorageError) -> [AwaitedKey] {
        let before = pollers.nowMilliseconds &- Self.keyWaitMillisecondsMin
        let waiting = entries.filter { $0.group.kind == .key && $0.group.namespace == namespace }
        guard waiting.contains(where: { $0.oldest?.sinceMilliseconds ?? .max <= before }) else { return [] }
        return try database.all(
            """
            SELECT max(iif(poll IS NULL, 0, run)) AS holder, sum(poll IS NULL), min(iif(poll IS NULL, due_ms, NULL)) AS since
            \(Self.places) AND token IS NULL GROUP BY fairness_key HAVING holder > 0 AND since <= ? ORDER BY since, holder LIMIT ?
            """, [.int(namespace), .integer(before), .int(Self.awaitedKeyCountMax)]
        ) { AwaitedKey(holder: LogIndex($0.number(0)), waiterCount: $0.integer(1), sinceMilliseconds: $0.integer(2)) }
    }

    /// Returns nil while the key passes from one call to the next.
    func holder(ofKeyOf waiter: Execution) throws(StorageError) -> Execution? {
        let values: [StateValue] = [.int(waiter.state.namespace), .text(waiter.call.objectID ?? "")]
        let sql = "SELECT run \(Self.places) AND fairness_key = ? AND poll IS NOT NULL LIMIT 1"
        guard let index = try database.first(sql, values, { LogIndex($0.number(0)) }) else { return nil }
        return try run(index)
    }

    /// Says which call blocks the key that `waiter` waits for.
    func explainKey(of waiter: Execution, _ reasons: [Int64: WaitReason]) throws(StorageError)
        -> (summary: String, remedy: String, isHolderStuck: Bool)
    {
        guard let holder = try holder(ofKeyOf: waiter), !holder.call.waitsForKey,
            let cause = try wait(of: holder, reasons)
        else {
            return (waiter.call.keyName, "", false)
        }
        return ("\(waiter.call.keyName). \(cause.asHolder)", cause.remedyAsHolder, cause.isStuck)
    }

    /// Returns the cycles of calls, and the other blocked keys by their class.
    func keyFindings(in namespace: Namespace.Number, name: String) throws(StorageError)
        -> (findings: [Finding], mayCrossShards: Bool)
    {
        let keys = try awaitedKeys(in: namespace)
        guard !keys.isEmpty else { return ([], false) }
        let graph = CallGraph(try keyWaits(from: keys.map(\.holder), in: namespace))
        let deadlocked = Set(graph.cycles.joined().map(\.runUUID))
        let problems = try graph.problems(in: name) + blocked(keys, except: deadlocked, in: name)
        return (problems.map { Finding(problem: $0) }, pollers.shards[namespace] != nil && !graph.openEnds.isEmpty)
    }

    private func blocked(_ keys: [AwaitedKey], except runIDs: Set<String>, in namespace: String) throws(StorageError)
        -> [WorkflowProblem]
    {
        let reasons = reasonsByGroup
        var problems: [WorkflowProblem] = []
        for key in keys {
            guard let holder = try run(key.holder), !runIDs.contains(holder.state.runID),
                let cause = try wait(of: holder, reasons)
            else { continue }
            let age = pollers.nowMilliseconds &- key.sinceMilliseconds
            guard cause.isStuck || pollers.hasLeader && age > Self.queuedMillisecondsMax else { continue }
            let calls = key.waiterCount == 1 ? "1 call waits" : "\(key.waiterCount) calls wait"
            let advice = cause.isStuck ? "" : " If calls come faster than they end, divide the state among more keys."
            problems.append(
                WorkflowProblem(
                    reason: .keyBlocked, namespace: namespace, count: 1,
                    summary: "\(calls) for \(holder.call.keyName). \(cause.asHolder)" + (cause.isStuck ? "" : "."),
                    remedy: cause.remedyAsHolder + advice, sinceMilliseconds: key.sinceMilliseconds,
                    query: Explanation.query(runIDs: [cause.runID]), workflowTypes: [holder.request.workflowType.name],
                    cause: cause.isStuck ? "stuck holder" : "long wait", workflowID: cause.workflowID,
                    runID: cause.runID))
        }
        return problems.joinedBySubject
    }
}

extension ObjectID {
    /// The workflow id of a call, where it explains why a run waits.
    fileprivate static let shownCallByteCountMax = 400

    init?(ofCall workflowID: String) {
        guard let object = Self.text(ofCall: workflowID).flatMap({ ObjectID($0) }) else { return nil }
        self = object
    }

    var keyAndClass: String { "\"\(key.shortened(to: 100))\" of \(className.shortened(to: 100))" }
}

extension CallPart {
    fileprivate var keyName: String { "the key \(ObjectID(ofCall: run.request.workflowID)?.keyAndClass ?? "")" }
}

extension RunWait {
    fileprivate var asHolder: String {
        "The call \(workflowID.shortened(to: ObjectID.shownCallByteCountMax)) holds it, and "
            + (isStuck ? "is stuck: " : "waits for ") + summary
    }

    fileprivate var remedyAsHolder: String {
        let patience =
            reason == .child
            ? "Wait for the holder, unless 'raftoral status' reports a deadlock." : "Wait for the holder."
        return (isStuck ? "Help the holder first. \(remedy)" : patience)
            + " Terminating the holder frees the key: it then stores no state, but its steps and calls are not undone."
    }
}
