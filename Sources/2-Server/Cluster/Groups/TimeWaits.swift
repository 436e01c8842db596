import RaftoralBase

/// Lets work wait until its group has applied an entry that is as late as an entry of another group. Confined to the loop.
final class TimeWaits {
    private struct Wait {
        let milliseconds: Int64
        let deadline: Nanoseconds
        let completion: CallerAnswer.Completion
    }

    private let node: NodeContext
    private let time: ClusterTime
    private var waits: [Wait] = []
    private var isProposing = false

    init(node: NodeContext, time: ClusterTime) { (self.node, self.time) = (node, time) }

    func add(_ milliseconds: Int64, in group: LocalGroup, completion: @escaping CallerAnswer.Completion) {
        guard node.phase != .stopped else { return completion(.failure(.shuttingDown)) }
        guard group.raft.machine.logMilliseconds < milliseconds else { return completion(.success(())) }
        guard waits.count < node.limits.node.pendingReadCountMax else {
            let reason = "node \(node.id) has \(waits.count) calls of other groups waiting: try again later"
            return completion(.failure(.overloaded(reason)))
        }
        let deadline = node.clock.now + .milliseconds(node.limits.node.proposalTimeoutMilliseconds)
        waits.append(Wait(milliseconds: milliseconds, deadline: deadline, completion: completion))
        propose(in: group)
    }

    /// Call it with each tick.
    func advance(in group: LocalGroup) {
        // A follower's `LogClock` passes from the moment when it is shown an entry.
        if group.leadMilliseconds > 0 { _ = time.estimate(for: group.raft) }
        guard !waits.isEmpty else { return }
        let (applied, now) = (group.raft.machine.logMilliseconds, node.clock.now)
        let isOver = { (wait: Wait) in wait.milliseconds <= applied || now >= wait.deadline + group.slack }
        let over = waits.filter(isOver)
        waits.removeAll(where: isOver)
        for wait in over { wait.completion(wait.milliseconds <= applied ? .success(()) : .failure(delay(of: group))) }
        propose(in: group)
    }

    func close() {
        let all = waits
        waits = []
        for wait in all { wait.completion(.failure(.shuttingDown)) }
    }

    /// One entry serves all waits that are within reach.
    private func propose(in group: LocalGroup) {
        guard !isProposing else { return }
        let end = ClusterClock.millisecondsMax
        guard let latest = waits.lazy.map(\.milliseconds).filter({ $0 <= end }).max() else { return }
        time.raise(to: latest, for: group.raft)
        isProposing = true
        group.replicateTime(notBefore: latest) { [self] result in
            isProposing = false
            // Otherwise the next tick tries again.
            if case .success = result, group.raft.machine.logMilliseconds >= latest { advance(in: group) }
        }
    }

    private func delay(of group: LocalGroup) -> CommandError {
        .notConfirmed(group.groupFloor ?? "group \(group.id) commits no entries")
    }
}
