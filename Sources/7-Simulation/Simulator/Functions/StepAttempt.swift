import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// One attempt in a `FunctionWorker`: its body, its lease, its stream and its report.
final class StepAttempt {
    let task: Temporal.PollActivityTaskQueueResponse
    let era: Int
    let arrivedAt: Nanoseconds
    /// The lease has begun no earlier than this.
    private(set) var confirmedAt: Nanoseconds
    /// The batches of its stream that the cluster has acknowledged.
    private(set) var batches: [[UInt8]] = []
    private let worker: FunctionWorker
    private let stage: FunctionCode.Stage
    private let duration: Nanoseconds
    private var phase = Phase.waiting
    /// The cluster no longer knows the attempt.
    private var isVoid = false
    private var isEmitting = false

    private enum Phase { case waiting, running, reporting, ended }

    private static let tick = Nanoseconds.milliseconds(200)
    private static let batchCountMax: UInt64 = 12

    init(_ task: Temporal.PollActivityTaskQueueResponse, sentAt: Nanoseconds, era: Int, on worker: FunctionWorker) {
        self.task = task
        self.era = era
        self.worker = worker
        confirmedAt = sentAt
        arrivedAt = worker.outside.now
        let body = FunctionCode.body(of: task)
        (stage, duration) = (body.stage, .milliseconds(body.milliseconds))
    }

    var run: Temporal.WorkflowExecution { task.workflowExecution ?? .init() }
    var name: String { "attempt \(task.attempt) of \(task.activityID) of \(run.workflowID)" }
    var hasEnded: Bool { phase == .ended }
    private var now: Nanoseconds { worker.outside.now }
    private var channel: AppChannel { worker.channel }
    private var lease: Nanoseconds { FunctionCode.lease }

    private var heartbeat: Temporal.RecordActivityTaskHeartbeatRequest {
        .init(taskToken: task.taskToken, namespace: FunctionCode.namespace)
    }

    func begin() {
        worker.machine.loop.run { await self.renewLease() }
        worker.machine.loop.run { [self] in
            await execute()
            phase = .ended
        }
    }

    private func execute() async {
        // A task that has been under way for long may belong to another worker by now.
        while now - confirmedAt > lease * 2 / 3 {
            if isVoid || now - max(confirmedAt, arrivedAt) > lease { return await abort() }
            await channel.sleep(Self.tick)
        }
        phase = .running
        worker.rules.didBegin(self)
        isEmitting = stage == .stream
        if isEmitting { worker.machine.loop.run { await self.emit() } }
        let end = now + duration
        while now < end {
            if mustAbort {
                worker.rules.didAbort(self)
                return await abort()
            }
            await channel.sleep(min(Self.tick, end - now))
        }
        while isEmitting { await channel.sleep(Self.tick) }
        await complete()
    }

    /// Nobody else can get an attempt that would pause, or any attempt during a switch.
    private var mustAbort: Bool { isVoid || stage != .pausing && now > max(confirmedAt, channel.switchEnd) + lease }

    /// A heartbeat without an answer is sent again through the next node. The first answer counts.
    private func renewLease() async {
        while phase != .ended, !isVoid {
            guard now >= confirmedAt + lease / 3 else {
                await channel.sleep(confirmedAt + lease / 3 - now)
                continue
            }
            var isOpen = true
            worker.machine.loop.run {
                await self.beat()
                isOpen = false
            }
            let (end, turn) = (now + lease / 6, channel.turn)
            while isOpen, now < end { await channel.sleep(Self.tick) }
            if isOpen, turn == channel.turn { channel.leave() }
        }
    }

    private func beat() async {
        let sentAt = now
        switch await channel.send(heartbeat, as: .heartbeat, timeout: lease / 3) {
        case .success: confirmedAt = max(confirmedAt, sentAt)
        case .failure(let status) where [.notFound, .invalidArgument].contains(status.code):
            isVoid = true
            guard phase == .running else { return }
            worker.rules.clusterEndedLease(of: self)
            await worker.rules.checkRefusal(of: self, "a heartbeat", channel)
        case .failure: break
        }
    }

    private func emit() async {
        let end = now + duration
        while phase == .running, now < end {
            let began = task.startedTime.map { $0.seconds * 1_000 + Int64($0.nanos) / 1_000_000 } ?? 0
            let label = """
                {"step":"\(task.activityID)","began":\(began),"attempt":\(task.attempt),"sequence":\(batches.count + 1)}
                """
            var batch = heartbeat
            batch.details = Temporal.Payloads(payloads: [
                .init(metadata: ["encoding": Array(SDKName.streamSignal.utf8)], data: Array(label.utf8)),
                .init(metadata: ["encoding": Array("json/plain".utf8)], data: Array("[\(batches.count)]".utf8)),
            ]).encoded()
            guard case .success = await channel.insist(batch, while: { phase == .running }) else { break }
            batches.append(batch.details)
            await channel.sleep(max(Self.tick, duration / Self.batchCountMax))
        }
        isEmitting = false
    }

    private func complete() async {
        phase = .reporting
        if await !worker.report(Temporal.payloads(text: name), of: self) {
            await worker.rules.checkRefusal(of: self, "the result", channel)
        }
    }

    private func abort() async {
        let failure = Temporal.Failure(
            message: "the attempt has lost its lease", source: phase == .waiting ? ActivityPart.unbegunSource : "",
            failureInfo: .applicationFailureInfo(.init(type: "Aborted")))
        phase = .reporting
        await channel.insist(
            Temporal.RespondActivityTaskFailedRequest(
                taskToken: task.taskToken, failure: failure.encoded(), namespace: FunctionCode.namespace))
    }
}
