import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// Completion callbacks to URLs. The leader sends one that is due, and logs how the attempt has ended. A new leader repeats an
// attempt whose end is not in the log, so a URL gets each callback at least once. The run stays while one is open.
extension CallbackPart {
    /// Attempts of a callback to a URL. They take about a week.
    static let callbackAttemptCountMax: Int32 = 180
    /// A callback that is due and has not been sent for this long moves to the end of its queue.
    private static let callbackWaitMillisecondsMax: Int64 = 3_600_000

    /// The indexes of the callbacks to URLs and other groups that have an attempt to come. Deleting a run ends those that have had one.
    package var openIndexes: [Int] { all.isEmpty ? [] : run.state.openCallbacks }

    /// Each open callback has a deadline, which keeps the state store from deleting the run.
    var backgroundDeadline: Int64? { all.isEmpty ? nil : openIndexes.map(dueTime(at:)).min() }

    private func dueTime(at index: Int) -> Int64 {
        let attempts = all[index].attempts
        return attempts.dueMilliseconds + (attempts.isBackingOff ? 0 : Self.callbackWaitMillisecondsMax)
    }

    func advanceBackground(to now: Int64) {
        for index in openIndexes where dueTime(at: index) <= now {
            run.state.callbacks[index].state = .scheduled
            run.state.callbacks[index].attempts.isBackingOff = false
            run.state.callbacks[index].attempts.dueMilliseconds = now
        }
    }

    fileprivate func take(_ outcome: NexusOutcome, ofCallbackAt index: Int, at now: Int64) {
        var attempts = all[index].attempts
        attempts.backOff(after: outcome, at: now)
        let isKept =
            run.isRunning || run.state.closedMilliseconds >= run.namespace?.expiry(at: attempts.dueMilliseconds) ?? .max
        if outcome.kind == .retry, isKept, attempts.endedCount < Self.callbackAttemptCountMax {
            (run.state.callbacks[index].state, run.state.callbacks[index].attempts) = (.backingOff, attempts)
        } else {
            run.state.callbacks[index].state = outcome.kind == .completed ? .succeeded : .failed
            run.state.callbacks[index].attempts.end(
                failure: outcome.kind == .completed ? nil : outcome.content, at: now)
        }
    }
}

extension ExecutionState {
    package var openCallbacks: [Int] {
        callbacks.indices.filter { index in
            let attempts = callbacks[index].attempts
            return attempts.dueMilliseconds > 0 && (callbacks[index].isRemote || !callbacks[index].callback.isOfCluster)
                && !(isDeleted && attempts.endedCount > 0)
        }
    }
}

extension ExecutionMachine {
    /// A success counts whichever attempt it was. A failure counts only for the attempt that is due.
    func endCallbackAttempt(_ end: ExecutionCommand.EndNexusAttempt, _ change: inout Change) {
        let index = Int(end.callbackNumber) - 1
        guard let run = lookUp(.index(end.run)), run.callbacks.openIndexes.contains(index),
            end.outcome.kind == .completed || run.state.callbacks[index].dueAttempt?.number == end.attempt
        else { return }
        update(run, &change) { $0.callbacks.take(end.outcome.bounded, ofCallbackAt: index, at: $1.now) }
    }
}

extension PendingCallback {
    package var dueAttempt: DueAttempt? { attempts.due(isCancellation: false) }

    /// The URL up to its path. Rows of the state store have it, so it must not depend on how a release parses URLs.
    package var origin: String {
        let url = (callback.nexus?.url ?? "").prefix { $0 != "?" }
        return url.split(separator: "/", omittingEmptySubsequences: false).prefix(3).joined(separator: "/").lowercased()
    }
}

extension Temporal.Callback {
    /// Why a node with these patterns would not send it; nil if it would.
    package func problem(under allowed: AllowedURLs) -> String? {
        guard !isOfCluster, let nexus else { return nil }
        do throws(OutsideFailure) {
            _ = try allowed.permit(OutsideURL(nexus.url))
            try OutsideRequest.check(nexus.header.ordered { $0.key < $1.key }.map { ($0.key, $0.value) })
            return nil
        } catch {
            return "the URL of a completion callback cannot be called: \(error)"
        }
    }
}
