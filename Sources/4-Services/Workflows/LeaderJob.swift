import RaftoralStorage
import RaftoralBase
import RaftoralCluster

/// Runs work that only the leader of a group does, and owns its term, pauses and cancellation. Each key has one attempt at a time.
///
/// The end of a term cancels its attempts and forgets its pauses. A cancelled attempt keeps its key until it ends, because its
/// proposal may still commit.
package final class LeaderJob {
    package final class Attempt {
        /// For a long read of the store.
        package let cancellation: Cancellation
        private let job: LeaderJob
        private let key: AnyHashable
        private let revision: UInt64

        fileprivate init(of job: LeaderJob, _ key: AnyHashable, revision: UInt64, _ cancellation: Cancellation) {
            (self.job, self.key, self.revision, self.cancellation) = (job, key, revision, cancellation)
        }

        /// The node still leads in the term in which the attempt began.
        package var isCurrent: Bool { job.leads && !cancellation.isSet }

        /// Call it once.
        package func end(pause: Nanoseconds = 0) {
            if pause > 0, isCurrent { job.pause(key, revision: revision, for: pause) }
            job.running[key] = nil
        }
    }

    /// For this long after its end, a pause still says which key has waited longest.
    private static let pauseMemory = Nanoseconds.seconds(60)

    /// Drops what the owner keeps for one term.
    package var onTermEnd: () -> Void = {}
    private let group: any Group
    private var term: Term?
    private var running: [AnyHashable: Cancellation] = [:]
    private var pauses: [AnyHashable: (revision: UInt64, until: Nanoseconds)] = [:]
    private var sweepAt: Nanoseconds = 0

    package init(_ group: any Group) { self.group = group }

    /// Asking notices the end of a term.
    package var leads: Bool {
        let present = group.isInCharge && group.node.phase != .stopped ? group.term : nil
        if term != present { cancel() }
        term = present
        return present != nil
    }

    package var attemptCount: Int { running.count }

    /// Ends the term for this job.
    package func cancel() {
        guard term.take() != nil else { return }
        for cancellation in running.values { cancellation.set() }
        pauses = [:]
        onTermEnd()
    }

    /// - Parameter revision: of the state that the work is about. Another revision ends the pause.
    package func dueTime(_ key: AnyHashable = 0, revision: UInt64 = 0) -> Nanoseconds {
        running[key] != nil ? .max : pauses[key].flatMap { $0.revision == revision ? $0.until : nil } ?? 0
    }

    package func pause(_ key: AnyHashable = 0, revision: UInt64 = 0, for pause: Nanoseconds) {
        let now = group.node.clock.now
        if now >= sweepAt {
            pauses = pauses.filter { $0.value.until + Self.pauseMemory > now }
            sweepAt = now + Self.pauseMemory
        }
        pauses[key] = (revision, now + pause)
    }

    /// Returns nil unless the node leads and the key is due.
    /// - Parameter tenant: the namespace in whose line the attempt's long reads wait.
    package func begin(_ key: AnyHashable = 0, revision: UInt64 = 0, tenant: UInt32? = nil) -> Attempt? {
        guard leads, group.node.clock.now >= dueTime(key, revision: revision) else { return nil }
        let attempt = Attempt(of: self, key, revision: revision, Cancellation(tenant: tenant))
        running[key] = attempt.cancellation
        return attempt
    }
}

extension Collection {
    /// Begins `body` for all elements at once, and calls `completion` when each has said whether it has succeeded.
    package func forAll(
        _ body: (Element, @escaping (Bool) -> Void) -> Void, completion: @escaping (_ failedCount: Int) -> Void
    ) {
        var (leftCount, failedCount) = (count, 0)
        if isEmpty { completion(0) }
        for element in self {
            body(element) { hasSucceeded in
                leftCount -= 1
                if !hasSucceeded { failedCount += 1 }
                if leftCount == 0 { completion(failedCount) }
            }
        }
    }
}
