import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// The client of one workflow of `WorkerLoad`. It starts a timer and some activities, one of them with a single attempt. Most
/// runs end after a signal that orders a last activity. The client repeats each call until it has a response, and finally reads the history.
final class LoadWorkflow {
    /// With dying polls, nothing may wait for a timeout, so the timeouts outlast the recovery.
    static let longTimeout = Temporal.Duration(seconds: 120)

    let id: String
    /// Empty until the start is acknowledged.
    private(set) var runID = ""
    /// The history of the ended run, as the client has read it.
    private(set) var history: [UInt8] = []
    private(set) var isOver = false
    private unowned let simulation: Simulation
    private unowned let outside: Outside
    private let caller: Caller
    private var random: SeededRandom
    private var signals: [(request: Temporal.SignalWorkflowExecutionRequest, call: Call)] = []
    /// The signals and the wait for the end go on side by side.
    private var openPartCount = 0

    init(_ id: String, _ simulation: Simulation, _ outside: Outside, _ caller: Caller, seed: UInt64) {
        self.id = id
        self.simulation = simulation
        self.outside = outside
        self.caller = caller
        random = SeededRandom(seed: seed)
    }

    var run: Run { Run(workflowID: id, runID: runID, events: Temporal.events(of: history)) }
    private var execution: Temporal.WorkflowExecution { .init(workflowID: id, runID: runID) }

    func begin(on loop: SimulatedLoop) {
        let isPatient = simulation.profile.hasDyingPolls
        let step = isPatient ? "step patient" : "step plain"
        var orders = Array(repeating: step, count: random.draw(1...3))
        orders += ["timer \(random.drawLogarithmic(1...2_000))", isPatient ? step : "step single"]
        // A signal would wake a run whose tasks the cluster has lost, so some runs get none.
        let hasSignals = random.chance(perMille: 650)
        if !hasSignals { orders.append("finish") }
        var start = Temporal.StartWorkflowExecutionRequest(ordered: id, tag: id, orders: orders.joined(separator: ","))
        if isPatient { start.workflowTaskTimeout = Self.longTimeout }
        simulation.statistics.executionsStarted += 1
        loop.run { [self, start] in
            let call = outside.auditor.call(.start, id, on: id)
            guard case .success(let response) = await insist(start, noting: [call]) else { return }
            runID = response.runID
            outside.log.record("\(id) is run \(runID)")
            if hasSignals {
                for _ in 0..<random.draw(0...2) { addSignal("marker") }
                addSignal("\(step),finish")
                // These signals race with the end of the run.
                for _ in 0..<random.draw(0...3) { addSignal("idle") }
            }
            finish(on: loop)
        }
    }

    /// Sends the signals again, and waits for another end, because a restore has undone the first one.
    func resume(on loop: SimulatedLoop) {
        simulation.statistics.executionsEnded -= 1
        isOver = false
        finish(on: loop)
    }

    private func finish(on loop: SimulatedLoop) {
        let parts = [sendSignals, awaitEnd]
        openPartCount = parts.count
        for part in parts {
            loop.run { [self] in
                await part()
                openPartCount -= 1
                if openPartCount == 0 { didEnd() }
            }
        }
    }

    private func insist<Request: MethodRequest>(_ request: Request, noting calls: [Call] = [], timeout: UInt64 = 4)
        async -> Result<Request.Answer, GRPCStatus>
    {
        await caller.send(request, noting: calls, timeout: timeout, patience: 86_400)
    }

    // MARK: - Signals

    private func addSignal(_ orders: String) {
        let tag = outside.nextTag()
        let request = Temporal.SignalWorkflowExecutionRequest(
            namespace: defaultNamespace, workflowExecution: execution, signalName: tag,
            input: Temporal.payloads(text: "- \(orders)"), requestID: tag)
        signals.append((request, outside.auditor.call(.signal, tag, on: id)))
    }

    private func sendSignals() async {
        for (request, call) in signals {
            await caller.sleep(milliseconds: random.drawLogarithmic(1...1_000))
            if case .failure(let status) = await insist(request, noting: [call]) {
                guard status != GRPCStatus(.notFound, "workflow execution already completed") else { return }
                return outside.auditor.report(.callsAreAnswered, "a signal to \(id): \(status)")
            }
            // A restore has excused the call, and the new cluster has acknowledged it again.
            call.mustAct = true
            simulation.statistics.signals += 1
            // A client that has not got the response sends the signal again.
            if random.chance(perMille: 100) { _ = await insist(request, noting: [call]) }
        }
    }

    // MARK: - The end

    private func awaitEnd() async {
        var wait = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: defaultNamespace, execution: execution, waitNewEvent: true, historyEventFilterType: .closeEvent)
        while let page = try? await insist(wait, timeout: random.draw(4...30)).get() {
            guard page.history.isEmpty else { return await readHistory() }
            guard !page.nextPageToken.isEmpty else {
                return outside.auditor.report(.callsAreAnswered, "the wait for \(id) ends without an event or a token")
            }
            wait.nextPageToken = page.nextPageToken
            await answerAttemptInDoubt()
        }
    }

    private func readHistory() async {
        var request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: defaultNamespace, execution: execution, maximumPageSize: random.pick([0, 0, 7, 20]) ?? 0)
        history = []
        repeat {
            guard let page = try? await insist(request).get() else { return }
            history += page.history
            request.nextPageToken = page.nextPageToken
        } while !request.nextPageToken.isEmpty
    }

    /// After a restore, a recovery or a slow switch, a single attempt whose end nobody has seen waits for an operator.
    /// After a switch, its worker first gets time to report.
    private func answerAttemptInDoubt() async {
        let statistics = simulation.statistics
        let isAfterSwitch = statistics.slowlyPromotedAt.map { outside.now > $0 + .seconds(45) } ?? false
        guard statistics.restores + statistics.recoveries > 0 || isAfterSwitch,
            let step = try? await insist(GetPausedStepsRequest(workflowID: id, runUUID: runID)).get().steps.first
        else { return }
        var answer = AnswerStepRequest(retrying: step, of: id, runUUID: runID)
        answer.answer = "fail"
        simulation.statistics.attemptsInDoubt += 1
        _ = await insist(answer)
    }

    /// Checks what the auditor cannot know: nobody ends these runs early, and their signals are sent one after the other.
    private func didEnd() {
        isOver = true
        simulation.statistics.executionsEnded += 1
        outside.log.record("\(id) has ended")
        let events = Temporal.events(of: history)
        let ends = events.filter { $0.eventType == .activityTaskCompleted }.compactMap(\.endedEventID)
        let isComplete = events.allSatisfy { event in
            guard case .activityTaskScheduledEventAttributes(let step) = event.attributes else { return true }
            return step.retryPolicy?.maximumAttempts == 1 || ends.contains(event.eventID)
        }
        if !isComplete || events.last?.eventType != .workflowExecutionCompleted {
            outside.auditor.report(.resultsAreTrue, "\(id) or an activity with retries has not completed")
        }
        let received = events.compactMap(\.signalName)
        if !signals.map(\.request.signalName).starts(with: received) {
            outside.auditor.report(.actsOnce, "\(id) has the signals \(received), which are not once and in order")
        }
    }
}
