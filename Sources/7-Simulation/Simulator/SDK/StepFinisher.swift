import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// Makes a worker's calls of `FinishStep`: also twice, late, and with a wrong assumption. The auditor hears of each response.
final class StepFinisher {
    typealias Send = (FinishStepRequest) async -> Result<FinishStepResponse, GRPCStatus>

    private unowned let outside: Outside
    private let machine: ClientMachine
    private let delaysTasks: Bool
    private var random: SeededRandom

    /// - Parameter delaysTasks: whether tasks may wait for a repetition. On a slow disk, that would cost a lease.
    init(_ outside: Outside, on machine: ClientMachine, delaysTasks: Bool) {
        self.outside = outside
        self.machine = machine
        self.delaysTasks = delaysTasks
        random = SeededRandom(seed: ~machine.environment.randomSeed)
    }

    /// Returns nil if the call has failed.
    func finish(_ asked: FinishStepRequest, in runID: String, by send: @escaping Send) async -> FinishStepResponse? {
        var request = asked
        // An id that is too high could become right by an event that the worker has not seen.
        if request.lastEventID > 0, random.chance(perMille: 120) { request.lastEventID -= 1 }
        let era = outside.era
        let call = FinishCall(
            runID: runID, identity: request.identity, stickyQueue: request.stickyQueue, lastEventID: request.lastEventID
        ) { [unowned outside] in era == outside.era && era % 2 == 0 }
        outside.auditor.note(call)
        let sendCopy: () async -> Result<FinishStepResponse, GRPCStatus> = { [request] in
            let result = await send(request)
            if case .success(let response) = result { call.responses.append((response.decidedTask, response.tasks)) }
            return result
        }
        guard let response = try? await sendCopy().get() else { return nil }
        if delaysTasks, random.chance(perMille: 250) {
            switch await sendCopy() {
            case .success(let again): call.redelivered = again.tasks
            case .failure(let status): if status.code == .notFound { call.redelivered = .init() }
            }
        }
        if random.chance(perMille: 250) {
            let delay = Nanoseconds.milliseconds(random.drawLogarithmic(1...3_000))
            _ = machine.environment.clock.schedule(after: delay) { [weak self] in
                // After a rewind the copy could act, and nobody would take its tasks.
                guard let self, era == outside.era else { return }
                machine.loop.run { _ = await sendCopy() }
            }
        }
        return response
    }
}

extension FinishStepResponse {
    var tasks: FinishCall.Tasks { (try? .init(decoding: encoded())) ?? .init() }

    fileprivate var decidedTask: FinishCall.DecidedTask? {
        guard isDecided else { return nil }
        return .init(
            time: eventMilliseconds, historyByteCount: historySizeBytes, suggestsContinueAsNew: suggestContinueAsNew)
    }
}

extension Traffic {
    /// Returns what ends the record. `FinishStep` counts as the two calls that it joins, so that their predictions apply to it.
    func record(_ path: String, _ request: [UInt8], at time: Nanoseconds)
        -> (Result<[UInt8], GRPCStatus>, Nanoseconds) -> Void
    {
        guard path == FinishStepRequest.methodPath, let finish = try? FinishStepRequest(decoding: request) else {
            return begin(path, request, at: time).end
        }
        let report = begin(Temporal.RespondActivityTaskCompletedRequest.methodPath, request, at: time)
        guard finish.lastEventID > 0 else { return report.end }
        let completion = begin(Temporal.RespondWorkflowTaskCompletedRequest.methodPath, finish.decisions, at: time)
        return { result, time in
            report.end(result, at: time)
            let isDropped = (try? FinishStepResponse(decoding: result.get()))?.isDecided == false
            completion.end(isDropped ? .failure(GRPCStatus(.notFound, "not decided")) : result, at: time)
        }
    }
}
