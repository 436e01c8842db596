import RaftoralBase
import RaftoralRouter
import RaftoralStorage
import RaftoralTransport

extension Cluster {
    /// Leaves in order: no new calls, leadership handed over, calls under way finished, all within `grace`.
    /// Nil: the configured grace. Where a shutdown is under way already, this waits for it.
    package func shutdown(grace: Nanoseconds? = nil) async {
        let time = grace ?? .milliseconds(node.limits.node.shutdownGraceMilliseconds)
        let deadline = node.clock.now + time
        // The rest of the time is for the leadership and the calls.
        await wait(until: deadline - min(time / 5, .seconds(1))) { [unowned self] in
            node.phase != .running || services.allSatisfy { $0.finishWork() }
        }
        guard node.phase == .running else {
            await wait(until: .max) { false }
            return await closeInTime()
        }
        node.phase = .draining
        listener.close()
        health.leave()
        var isDrained = false
        server.drain(grace: deadline - min(deadline, node.clock.now)) { isDrained = true }
        for service in services { service.drain() }
        handOverLeadership()
        // The poll of an idle queue would take the whole grace. Those of a busy queue get their tasks first.
        let pollTimer = node.clock.schedule(after: .milliseconds(node.limits.node.farewellMilliseconds)) { [server] in
            server.cancelCalls(with: CommandError.shuttingDown.status) {
                $0.contains("/Poll") && $0.hasSuffix("TaskQueue")
            }
        }
        defer { pollTimer.cancel() }
        await wait(until: deadline) { [unowned self] in isIdle }
        if let archiveSource, archiveSource.isWorthAwaiting {
            await wait(until: deadline) { [node, applied = group.appliedIndex] in
                node.archive.index >= applied || !archiveSource.isWorthAwaiting
            }
        }
        // Only the peers' own streams are left; they would never end by themselves.
        for (_, stream) in peers.inboundStreams {
            stream.finish(GRPCStatus(code: .unavailable, message: "node \(node.id) is shutting down"))
        }
        // The answers of the last calls are still on their way, and peers learn of the end; who does not listen
        // any more is not waited for long.
        let farewell = min(deadline, node.clock.now + .milliseconds(node.limits.node.farewellMilliseconds))
        await wait(until: deadline) { [unowned self] in
            isDrained || server.openCallCount == 0 && node.clock.now >= farewell
        }
        await closeInTime()
    }

    /// A disk that does not end its last write keeps the data directory, but not the caller.
    private func closeInTime() async {
        let end = Promise<Void>()
        let timer = node.clock.schedule(after: .milliseconds(node.limits.node.closeMilliseconds)) { end.fulfill(()) }
        close { end.fulfill(()) }
        await end.wait()
        timer.cancel()
    }

    /// The node leads nothing that another one could lead, and its only calls are the streams of its peers.
    var isIdle: Bool {
        groups.allSatisfy { !$0.isLeader || $0.successor() == nil }
            && server.openCallCount <= peers.inboundStreams.count
    }

    func handOverLeadership() {
        for group in groups where group.isLeader {
            guard let successor = group.successor(where: disk.isHealthy) ?? group.successor() else { continue }
            group.core.transferLeadership(to: successor)
        }
        node.requestTurn()
    }

    /// Waits until `condition` holds, `deadline` passes, or the node stops. Checks once a turn; turns come at least once a tick.
    package func wait(until deadline: Nanoseconds, _ condition: @escaping () -> Bool) async {
        if condition() || node.phase == .stopped { return }
        await withCheckedContinuation { continuation in
            // The node may have stopped before this runs; no turn would come any more.
            if node.phase == .stopped { return continuation.resume() }
            conditions.waiters.append((deadline, condition, continuation))
            node.requestTurn()
        }
    }

    // MARK: - The end

    func stop(because error: NodeError) {
        guard node.phase != .stopped else { return }
        if case .storage(let cause) = error, beginRepair(for: cause) { return }
        fail(because: error)
    }

    func fail(because error: NodeError) {
        stopReason = error
        node.log(.error, "node stops", ["reason": "\(error)"])
        close()
        onStop(error)
    }

    /// Stops at once. `completion` runs when the log has ended its last write and the data directory is free.
    package func close(completion: @escaping () -> Void = {}) {
        listener.close()
        ports.close()
        if let regrouping, !regrouping.isDraining { return regrouping.cancel(completion: completion) }
        closeParts(completion: completion)
        regrouping.take()?.end()
    }

    /// Whether another `Cluster` takes the place of this one, or has done so.
    package var isRegrouping: Bool { regrouping != nil }

    /// Returns when the next `Cluster` of this node serves, or the node has stopped.
    package func awaitRegrouping() async {
        if let regrouping { await completed { done in regrouping.whenEnded { done(()) } } }
    }

    /// Closes all but the ports.
    func closeParts(completion: @escaping () -> Void) {
        guard closeCompletions?.append(completion) != nil else { return completion() }
        guard node.phase != .stopped else { return }
        node.phase = .stopped
        (node.turn, recipe) = (nil, nil)
        tickTimer?.cancel()
        turns.end()
        writes.stop()
        for service in services { service.stop() }
        // Results that were found in this turn have not reached their callers yet.
        for answer in answers.take() { answer.complete() }
        for group in groups {
            for completion in group.proposals.removeAll() + group.reads.removeAll() {
                completion(.failure(.shuttingDown))
            }
        }
        backups.close()
        snapshotSender.close()
        peers.links.close()
        localGroup.timeWaits.close()
        router.close()
        server.drain(grace: 0) {}
        durableLog.close {
            self.snapshotReceiver.close { self.stores.close { self.admission.close(completion: self.didClose) } }
        }
        conditions.resume(now: .max)
    }

    private func didClose() {
        stores.directory.close()
        for completion in closeCompletions.take() ?? [] { completion() }
    }
}

/// Tasks that wait for a condition of the cluster.
final class ConditionWaiters {
    var waiters: [(deadline: Nanoseconds, condition: () -> Bool, task: CheckedContinuation<Void, Never>)] = []

    func resume(now: Nanoseconds) {
        guard !waiters.isEmpty else { return }
        for index in waiters.indices.reversed() where now >= waiters[index].deadline || waiters[index].condition() {
            waiters.remove(at: index).task.resume()
        }
    }
}
