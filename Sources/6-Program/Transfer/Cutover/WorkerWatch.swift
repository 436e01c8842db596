import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Waits for the workers of the source to stop.
///
/// Temporal lists a poller for 5 minutes after it has left, with the time of its last poll. A later time, or its own answer to a query, proves
/// that a worker lives. Nothing proves the opposite, so the watch waits for a time without either, by its own clock.
struct WorkerWatch {
    private static let probeTime = Nanoseconds.seconds(2)

    let sides: Sides

    /// The task queues that list a poller, each with its newest one.
    func polledQueues() async throws -> [(queue: String, poller: Temporal.PollerInfo)] {
        let queues = sides.queues.names
        let pollers = try await sides.context.map(queues) { try await newestPoller(of: $0) }
        return zip(queues, pollers).compactMap { queue, poller in poller.map { (queue, $0) } }
    }

    func wait(quietTime: Nanoseconds, atMost bound: Nanoseconds? = nil, check: () throws -> Void = {}) async throws {
        guard !sides.isForced else { return }
        let clock = sides.context.environment.clock
        var polled = try await polledQueues()
        var (heardAt, last) = (clock.now, polled.max { $0.poller.time < $1.poller.time })
        while let worker = last, !polled.isEmpty {
            let end = clock.now + Self.probeTime
            let answers = try await sides.context.map(polled, width: 128) {
                try await answersQuery(on: $0.queue) ? $0 : nil
            }
            if clock.now < end { await sides.context.pause(end - clock.now) }
            let (times, lookedAt) = (Dictionary(polled.map { (UTF8Key($0.queue), $0.poller.time) }) { $1 }, clock.now)
            polled = try await polledQueues()
            if let live = answers.compactMap({ $0 }).first
                ?? polled.first(where: { $0.poller.time > times[UTF8Key($0.queue)] ?? -1 })
            {
                (heardAt, last) = (clock.now, live)
            } else if lookedAt >= heardAt + quietTime {
                return
            }
            try check()
            try await sides.wait(
                "the source's workers to stop\(quietTime > 0 ? " for \(quietTime / .seconds(1)) s" : ""), "
                    + "such as '\((last ?? worker).poller.identity)' on task queue '\((last ?? worker).queue)'."
                    + (sides.query.isEmpty ? "" : " If workflows that stay need this worker, use --force."),
                atMost: bound)
            await sides.context.pause(min(quietTime / 20, .seconds(10)))
        }
    }

    private func answersQuery(on queue: String) async throws -> Bool {
        try await sides.context.map(try sides.catalog.samples(of: queue)) { row in
            await sides.source.workerAnswersQuery(of: row.name, timeout: Self.probeTime)
        }.contains(true)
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
