import RaftoralBase
import RaftoralCluster

/// Work that is repeated at an interval, and never runs twice at once.
final class Job {
    /// Work on the archive that has failed is tried again after this time at the latest.
    private static let archiveRetryMilliseconds: UInt64 = 60_000

    /// Why the last run has failed.
    var error: ArchiveError?
    private(set) var failureCount: UInt64 = 0
    private let node: NodeContext
    private let interval: Nanoseconds
    private let failing: StaticString
    private var dueAt: Nanoseconds = 0
    private(set) var isRunning = false

    init(_ node: NodeContext, every milliseconds: UInt64, failing: StaticString) {
        (self.node, interval, self.failing) = (node, .milliseconds(milliseconds), failing)
    }

    var failure: String? { error.map { "\(failing): \($0)" } }
    var hasStoreFailed: Bool { if case .store = error { true } else { false } }

    /// Skips the rest of the interval, unless the last run has failed.
    func hurry() { if error == nil { dueAt = 0 } }

    func runSoon(after milliseconds: UInt64) { dueAt = min(dueAt, node.clock.now + .milliseconds(milliseconds)) }

    func runIfDue(_ body: @escaping () async throws(ArchiveError) -> Void) {
        guard !isRunning, node.clock.now >= dueAt else { return }
        (isRunning, dueAt) = (true, node.clock.now + interval)
        let executor = node.environment.executor
        let bound = LoopBound(Run(job: self, body: body), to: executor)
        executor.start { await bound.value.perform() }
    }

    private struct Run {
        let job: Job
        let body: () async throws(ArchiveError) -> Void

        func perform() async {
            defer { job.isRunning = false }
            do {
                try await body()
                job.error = nil
            } catch {
                guard job.node.phase != .stopped else { return }
                (job.error, job.failureCount) = (error, job.failureCount + 1)
                job.node.log(.warning, job.failing, ["reason": "\(error)"])
                job.runSoon(after: Job.archiveRetryMilliseconds)
            }
        }
    }
}
