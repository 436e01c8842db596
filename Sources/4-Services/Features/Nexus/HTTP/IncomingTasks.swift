import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

/// The leader gives the request of a caller over HTTP or in another group to a worker, and its answer back.
/// Nothing is logged; the caller retries.
final class IncomingTasks {
    /// Nexus requests over HTTP or from other groups that wait for workers.
    static let incomingTaskCountMax = 1_000
    /// The memory of these requests.
    static let incomingTaskByteCountMax = 64 << 20
    /// The time that a worker has for a Nexus request over HTTP, unless `Request-Timeout` asks for less.
    static let incomingTaskMillisecondsMax: Int64 = 60_000

    private let workflows: Workflows
    private let queues: NexusQueues
    private var count = 0
    private var byteCount = 0

    init(_ workflows: Workflows, _ queues: NexusQueues) { (self.workflows, self.queues) = (workflows, queues) }

    func run(_ call: any ServiceCall, _ asked: RunNexusTaskRequest) {
        guard let request = try? Temporal.NexusRequest(decoding: asked.request), request.variant != nil else {
            return call.fail(.invalidArgument, "the request is no Nexus task")
        }
        guard let namespace = workflows.namespace(asked.targetNamespace, for: call)?.number else { return }
        let size = asked.request.count
        guard count < Self.incomingTaskCountMax, byteCount + size <= Self.incomingTaskByteCountMax else {
            return call.fail(.resourceExhausted, "\(count) Nexus requests wait for workers: try again later")
        }
        (count, byteCount) = (count + 1, byteCount + size)
        let (clock, now) = (workflows.node.clock, workflows.group.milliseconds)
        let timeout = Nanoseconds.milliseconds(
            UInt64(clamping: min(asked.timeoutMilliseconds, Self.incomingTaskMillisecondsMax)))
        let deadline = clock.now + timeout
        let wait = Nanoseconds.milliseconds(
            UInt64(clamping: min(asked.waitMilliseconds, Self.incomingTaskMillisecondsMax)))
        var open: (attempt: NexusAttempt, timer: any ScheduledTimer, request: Temporal.NexusRequest)?
        let end = { [self] (outcome: NexusOutcome) in
            guard let (attempt, timer, _) = open.take() else { return }
            (count, byteCount) = (count - 1, byteCount - size)
            timer.cancel()
            attempt.withdraw()
            // The request id makes a repetition safe.
            if outcome.kind == .retry, workflows.engine.hasMoved(namespace) { return call.failAsMoved() }
            call.respond(
                RunNexusTaskResponse(outcome: outcome.bounded.encoded(), isUntaken: wait > 0 && !attempt.isTaken))
        }
        let attempt = NexusAttempt(
            target: .worker(.init(namespace: asked.targetNamespace, taskQueue: asked.taskQueue)), dueMilliseconds: now,
            load: { body in
                guard var request = open?.request else { return body(nil) }
                if wait > 0 {
                    return body(NexusTask(request: request, timeoutMilliseconds: Int64(timeout / 1_000_000)))
                }
                let left = max(1, Int64((deadline - min(deadline, clock.now)) / 1_000_000))
                request.header[NexusHeader.timeout] = "\(left)ms"
                request.scheduledTime = Temporal.Timestamp(milliseconds: now)
                body(NexusTask(request: request, timeoutMilliseconds: left))
            },
            finish: { outcome, completion in
                end(outcome)
                completion(nil)
            })
        // The queues time a task from when a worker gets it.
        let timer = clock.schedule(after: wait > 0 ? wait : timeout) {
            if wait == 0 || open?.attempt.isTaken == false { end(.upstreamTimeout) }
        }
        open = (attempt, timer, request)
        call.onCancel = { end(.upstreamTimeout) }
        queues.carry(attempt)
    }
}
