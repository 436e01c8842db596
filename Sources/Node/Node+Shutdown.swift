import RaftoralBase
import RaftoralRaft
import RaftoralTransport

extension Node {
    /// Leaves in order: no new calls, leadership handed over, calls under way finished, all within `grace`.
    /// Nil: the configured grace. Where a shutdown is under way already, this waits for it.
    public func shutdown(grace: Nanoseconds? = nil) async {
        guard phase == .running else {
            await wait(until: .max) { false }
            return await closeInTime()
        }
        phase = .draining
        let deadline = environment.clock.now + (grace ?? .milliseconds(limits.node.shutdownGraceMilliseconds))
        listener.close()
        resultWaiters.failAll()
        health.leave()
        var isDrained = false
        server.drain(grace: deadline - environment.clock.now) { isDrained = true }
        handOverLeadership()
        await wait(until: deadline) { [unowned self] in
            groups.allSatisfy { !$0.isLeader || $0.successor == nil } && server.openCallCount <= inboundStreams.count
        }
        // Only the peers' own streams are left; they would never end by themselves.
        for (_, stream) in inboundStreams {
            stream.finish(GRPCStatus(code: .unavailable, message: "node \(id) is shutting down"))
        }
        // The answers of the last calls are still on their way, and peers learn of the end; who does not listen
        // any more is not waited for long.
        let farewell = min(deadline, environment.clock.now + .milliseconds(limits.node.farewellMilliseconds))
        await wait(until: deadline) { [unowned self] in
            isDrained || server.openCallCount == 0 && environment.clock.now >= farewell
        }
        await closeInTime()
    }

    /// A disk that does not end its last write keeps the data directory, but not the caller.
    private func closeInTime() async {
        let end = Promise<Void>()
        let timer = environment.clock.schedule(after: .milliseconds(limits.node.closeMilliseconds)) { end.fulfill(()) }
        close { end.fulfill(()) }
        await end.wait()
        timer.cancel()
    }

    func handOverLeadership() {
        for group in groups where group.isLeader {
            guard let successor = group.successor(where: { isFit($0) }) ?? group.successor else { continue }
            group.core.transferLeadership(to: successor)
        }
        requestTurn()
    }

    /// Waits until `condition` holds or `deadline` passes; looks once a turn, and turns come at least once a tick.
    func wait(until deadline: Nanoseconds, _ condition: @escaping () -> Bool) async {
        if condition() || phase == .stopped { return }
        await withCheckedContinuation { continuation in
            // The node may have stopped before this runs; no turn would come any more.
            if phase == .stopped { return continuation.resume() }
            conditionWaiters.append(
                ConditionWaiter(deadline: deadline, condition: condition, resume: { continuation.resume() }))
            requestTurn()
        }
    }

    func resumeConditionWaiters(now: Nanoseconds) {
        guard !conditionWaiters.isEmpty else { return }
        let done = conditionWaiters.filter { phase == .stopped || now >= $0.deadline || $0.condition() }
        guard !done.isEmpty else { return }
        conditionWaiters.removeAll { waiter in done.contains { $0 === waiter } }
        for waiter in done { waiter.resume() }
    }
}

final class ConditionWaiter {
    let deadline: Nanoseconds
    let condition: () -> Bool
    let resume: () -> Void

    init(deadline: Nanoseconds, condition: @escaping () -> Bool, resume: @escaping () -> Void) {
        self.deadline = deadline
        self.condition = condition
        self.resume = resume
    }
}

extension RaftGroup {
    /// The voter that is best fit to lead after this node.
    var successor: NodeID? { successor { _ in true } }

    /// The voter that is best fit among those that `isFit` names.
    func successor(where isFit: (NodeID) -> Bool) -> NodeID? {
        let candidates = core.status.progress.filter {
            $0.id != core.id && $0.recentActive && configuration.voters.contains($0.id) && isFit($0.id)
        }
        return candidates.max { ($0.match, $1.id) < ($1.match, $0.id) }?.id
    }
}
