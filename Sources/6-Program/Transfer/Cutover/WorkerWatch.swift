import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import RaftoralTransport

/// Waits for the workers of the source to stop.
///
/// Temporal lists a poller for 5 minutes after it has left. So a listed worker counts only if it answers a query or polls again.
struct WorkerWatch {
    private static let probeTime = Nanoseconds.seconds(2)

    let sides: Sides

    /// The task queues that list a poller, each with its newest one.
    func polledQueues() async throws -> [(queue: String, poller: Temporal.PollerInfo)] {
        let queues = sides.queues.sorted().map(\.text)
        let pollers = try await sides.context.map(queues) { try await newestPoller(of: $0) }
        return zip(queues, pollers).compactMap { queue, poller in poller.map { (queue, $0) } }
    }

    func waitForWorkers() async throws {
        while !sides.isForced {
            let workers = try await sides.context.map(try await polledQueues(), width: 128) {
                try await liveWorker(of: $0.queue, after: $0.poller)
            }
            guard let worker = workers.compactMap({ $0 }).first else { return }
            await sides.wait(
                "the source's workers to stop, such as \(worker). Switch the clients and workers to the cluster now."
                    + (sides.query.isEmpty ? "" : " If workflows that stay need this worker, use --force."))
        }
    }

    /// Waits for the work that the survey has seen. After the first fence, one long attempt would prolong the pause of all runs.
    func waitForAttempts() async throws {
        while true {
            var work: String?
            try await sides.each("busy = 1") { row in
                let found = try await SourceRun.read(row.name, from: sides.source).flatMap(sides.work)
                try sides.catalog.set(row.name, isBusy: found != nil)
                work = work ?? found
            }
            guard let work else { return }
            await sides.wait(forWork: work, of: try sides.catalog.count("busy = 1"))
        }
    }

    private func liveWorker(of queue: String, after known: Temporal.PollerInfo) async throws -> String? {
        let clock = sides.context.environment.clock
        let end = clock.now + Self.probeTime
        let codes = try await sides.context.map(try sides.catalog.samples(of: queue)) { row in
            await sides.source.probe(
                Temporal.QueryWorkflowRequest(
                    namespace: sides.source.namespace, execution: row.name, query: .init(queryType: "__stack_trace")),
                timeout: Self.probeTime)
        }
        if clock.now < end { await sides.context.pause(end - clock.now) }
        let newest = try await newestPoller(of: queue) ?? known
        // A query that the worker fails has the code INVALID_ARGUMENT.
        guard codes.contains(.ok) || codes.contains(.invalidArgument) || newest.time > known.time else { return nil }
        return "'\(newest.identity)' on task queue '\(queue)'"
    }

    private func newestPoller(of queue: String) async throws -> Temporal.PollerInfo? {
        var pollers: [Temporal.PollerInfo] = []
        for type in [Temporal.TaskQueueType.workflow, .activity] {
            let request = Temporal.DescribeTaskQueueRequest(
                namespace: sides.source.namespace, taskQueue: .init(name: queue, kind: .normal), taskQueueType: type)
            let found = try await sides.source.call(request, tolerating: [.invalidArgument, .notFound])?.pollers ?? []
            if type == .activity {
                sides.activityPollMicroseconds = found.map(\.time).reduce(sides.activityPollMicroseconds, max)
            }
            pollers += found
        }
        return pollers.max { $0.time < $1.time }
    }
}

extension Temporal.PollerInfo {
    fileprivate var time: Int64 { lastAccessTime?.clampedMicroseconds ?? 0 }
}
