import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralStorage

/// Moves runs between the state store and the cache, at the end of each turn: evicts what is too much, and fetches what entries,
/// callers and timers need. One fetch is under way at a time, and the next one has all that was asked for meanwhile.
package final class RunLoader {
    /// - Parameter failure: why a run cannot be read. Without one, the runs are in memory or known to be absent, unless the fetch
    ///   had no room for them. They stay for the rest of the call only.
    package typealias Completion = (_ failure: String?) -> Void

    /// A fetch from the state store uses a further thread for every so many runs that recent fetches have found.
    private static let runCountPerReaderMin = 4

    private let group: any Group
    private let machine: EngineMachine
    private var waiters: Deque<(names: [RunName], completion: Completion)> = []
    private var dueWaiter: (milliseconds: Int64, completion: () -> Void)?
    private var isFetching = false
    /// Most starts only find that their id is new, which is not worth a further thread.
    private var recentFoundCount = 0
    /// The blocked entry for which runs were last evicted. No more leave until it is applied, so that it gets all that it needs.
    private var evictedBefore: LogIndex?
    private(set) var fetchCount: UInt64 = 0
    /// False keeps a running Swift run in memory.
    var release: (RunID) -> Bool = { _ in true }

    init(_ group: any Group, _ machine: EngineMachine) { (self.group, self.machine) = (group, machine) }

    var waiterCount: Int { waiters.count }
    var isIdle: Bool { !isFetching && waiters.isEmpty && dueWaiter == nil }

    package func fetch(_ names: [RunName], completion: @escaping Completion) {
        waiters.append((names, completion))
        group.node.requestTurn()
    }

    /// Fetches the first runs that are due at this time and not in memory.
    func fetchRuns(dueAt milliseconds: Int64, completion: @escaping () -> Void) {
        dueWaiter = (milliseconds, completion)
        group.node.requestTurn()
    }

    func didTurn() {
        if machine.endTurn() { group.node.requestTurn() }
        if machine.blockedIndex == nil || machine.blockedIndex != evictedBefore {
            evictedBefore = machine.blockedIndex
            machine.engine.evict(release: release)
        }
        if !isFetching { beginFetch() }
    }

    private func beginFetch() {
        let (engine, wasBlocked) = (machine.engine, machine.blockedIndex != nil)
        let needs = machine.takeNeeds()
        if wasBlocked, machine.blockedIndex == nil { group.node.requestTurn() }
        guard needs.count > 0 || !waiters.isEmpty || dueWaiter != nil else { return }
        var fetch = Fetch(needs: needs, group: group.id, limits: engine.limits)
        var served: [(names: [RunName], completion: Completion)] = []
        while fetch.needs.count < needs.count + EngineMachine.fetchedCountMax, let waiter = waiters.popFirst() {
            fetch.needs.names += waiter.names
            served.append(waiter)
        }
        let due = dueWaiter.take()
        if let due, let first = engine.firstUncachedDeadline.take() {
            fetch.due = (first, due.milliseconds, group.node.limits.node.timerBatchCountMax)
        }
        (isFetching, fetchCount) = (true, fetchCount + 1)
        engine.cache.willFetch()
        read(fetch) { [self, fetch] result in
            isFetching = false
            // A snapshot may have replaced the engine. Then the callers ask again.
            let failures = engine === machine.engine ? take(result, of: fetch) : [:]
            for waiter in served {
                if case .failure(let error) = result {
                    waiter.completion("\(error)")
                } else {
                    waiter.completion(waiter.names.lazy.compactMap { failures[$0] }.first)
                }
            }
            due?.completion()
            // After a failure the next tick tries again.
            if case .success = result { group.node.requestTurn() }
        }
    }

    /// Each run waits for the disk several times, and a disk serves many reads at once. So several threads share the fetch.
    private func read(_ fetch: Fetch, completion: @escaping (Result<Fetch.Result, StorageError>) -> Void) {
        let parts = fetch.divided(
            into: min(1 + recentFoundCount / Self.runCountPerReaderMin, group.node.limits.state.fetchCountMax))
        var (whole, leftCount) = (Fetch.Result(), parts.count)
        var failure: StorageError?
        for part in parts {
            group.readStore(after: 0, until: nil) { database throws(StorageError) in
                try part.perform(in: database)
            } completion: { (result: Result<Fetch.Result, StorageError>) in
                switch result {
                case .success(let fetched): whole.add(fetched)
                case .failure(let error): failure = failure ?? error
                }
                leftCount -= 1
                guard leftCount == 0 else { return }
                if let failure { completion(.failure(failure)) } else { completion(.success(whole)) }
            }
        }
    }

    private func take(_ result: Result<Fetch.Result, StorageError>, of fetch: Fetch) -> [RunName: String] {
        let engine = machine.engine
        defer { engine.cache.didFetch() }
        switch result {
        case .success(let fetched):
            recentFoundCount = max(fetched.runs.count, recentFoundCount / 2)
            fetched.give(to: engine)
            if let next = fetched.nextDeadline { engine.noteUncached(next) }
            if !fetched.failures.isEmpty { report(fetched.failures) }
            machine.didFetch()
            return fetched.failures
        case .failure(let error):
            if let first = fetch.due?.first { engine.noteUncached(first) }
            group.node.stop(ifFatal: error)
            return [:]
        }
    }

    /// A node that cannot apply an entry stops: another one may have the run whole.
    private func report(_ failures: [RunName: String]) {
        let needs = machine.blockedNeeds()
        if let reason = (needs.names + needs.histories.map(RunName.index)).lazy.compactMap({ failures[$0] }).first {
            return group.node.stop(because: .cannotRestore(group: group.id, reason: reason))
        }
        group.node.log(
            .error, "a run cannot be read from the state store", ["reason": "\(failures.values.min() ?? "")"])
    }
}

extension NodeContext {
    /// A store that is closed, or waits for disk space, can be read later or elsewhere.
    package func stop(ifFatal error: StorageError) {
        switch error {
        case .closed, .noSpace: return
        default: stop(because: .storage(error))
        }
    }
}
