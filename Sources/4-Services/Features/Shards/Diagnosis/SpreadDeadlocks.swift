import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage

/// Finds the deadlocks whose runs are in several shards, by the rules of `DeadlockSearch`.
struct SpreadDeadlocks {
    private let runs: [BlockedRun]
    private let places: [UTF8Key: Int]
    private let limits: [QueueSettings]
    private var leftCount = DeadlockSearch.deadlockRunCountMax

    init(_ shards: [GetBlockedRunsResponse]) {
        runs = shards.flatMap(\.runs)
        places = Dictionary(zip(runs.map { UTF8Key($0.workflowID) }, runs.indices)) { first, _ in first }
        limits = shards.first?.limits.compactMap { try? QueueSettings(decoding: $0) } ?? []
    }

    /// Searches the spread namespaces in which runs are stuck behind a limit, or calls wait for the keys of objects.
    static func find(
        behind overviews: [GetOverviewResponse], _ router: Router, timeout: Nanoseconds,
        completion: @escaping ([WorkflowProblem]) -> Void
    ) {
        let problems = overviews.flatMap(\.problems)
        let names = Set(problems.filter { $0.reason == .limit }.map(\.namespace)).ordered().filter {
            router.shards(of: $0).count > 1
        }
        let withKeys = Set(overviews.flatMap(\.namespacesWithKeyWaits)).ordered()
        let searchCount = names.count + withKeys.count
        guard searchCount > 0 else { return completion([]) }
        var found: [Int: [WorkflowProblem]] = [:]
        func take(_ deadlocks: [WorkflowProblem], at index: Int) {
            found[index] = deadlocks
            if found.count == searchCount { completion((0..<searchCount).flatMap { found[$0] ?? [] }) }
        }
        for (index, name) in withKeys.enumerated() {
            let search = SpreadCycles(namespace: name, router: router, timeout: timeout)
            search.find { take($0, at: names.count + index) }
        }
        for (index, name) in names.enumerated() {
            router.callShards(of: name, timeout: timeout) { _ in
                GetBlockedRunsRequest(namespace: name)
            } completion: { result in
                var search = Self((try? result.get())?.map(\.answer) ?? [])
                take(search.problems(in: name), at: index)
            }
        }
    }

    mutating func problems(in namespace: String) -> [WorkflowProblem] {
        var candidates: [SlotHolder<BlockedRun>] = []
        for run in runs where !run.children.isEmpty && !run.slot.isEmpty {
            guard let slot = try? Slot(decoding: run.slot), let awaited = slots(awaitedBy: run, depth: 0) else {
                continue
            }
            candidates.append(SlotHolder(run: run, slot: slot, awaited: awaited))
        }
        let holders = SlotHolder.blocked(candidates, under: limits)
        return Dictionary(grouping: holders) { UTF8Key($0.slot.queue) }.ordered { $0.key < $1.key }.map { type, own in
            var problem = WorkflowProblem(deadlockOf: type.text, count: own.count, in: namespace)
            (problem.workflowID, problem.runID) = (own[0].run.workflowID, own[0].run.runUUID)
            problem.query = Explanation.query(runIDs: own.map(\.run.runUUID))
            return problem
        }
    }

    /// Returns nil if the run or a descendant can continue without a slot.
    private mutating func slots(awaitedBy run: BlockedRun, depth: Int) -> [Slot]? {
        leftCount -= 1
        guard leftCount >= 0, depth <= DeadlockSearch.deadlockDepthMax else { return nil }
        if run.children.isEmpty { return (try? Slot(decoding: run.slot)).map { [$0] } }
        var all: [Slot] = []
        for id in run.children {
            guard let place = places[UTF8Key(id)], let awaited = slots(awaitedBy: runs[place], depth: depth + 1) else {
                return nil
            }
            all += awaited
        }
        return all
    }
}

extension WaitSurvey {
    /// What one shard sends for the search of deadlocks across groups.
    static let blockedByteCountMax = 1 << 20

    /// Parents come first. Of the runs that wait for a slot, only children matter.
    func blockedRuns() throws(StorageError) -> [BlockedRun] {
        var (blocked, room): ([BlockedRun], Int) = ([], Self.blockedByteCountMax)
        var leftCount = DeadlockSearch.deadlockRunCountMax
        let groups = entries.map(\.group)
        for group in groups.filter({ $0.kind == .child }) + groups.filter({ $0.kind == .admission }) {
            for index in try runs(of: group, count: leftCount) {
                leftCount -= 1
                guard let run = try run(index), run.waitsForLimit ? run.state.parent != nil : run.waitsOnlyForChildren
                else { continue }
                let found = BlockedRun(
                    workflowID: run.request.workflowID, runUUID: run.state.runID,
                    children: run.waitsForLimit ? [] : run.children.open.map(\.execution.workflowID),
                    slot: (run.waitsForLimit ? run.slot.own : run.slotOfType)?.encoded() ?? [])
                room -= found.encoded().count
                guard room >= 0 else { return blocked }
                blocked.append(found)
            }
        }
        return blocked
    }
}
