import RaftoralBase
import RaftoralEngine
import RaftoralMessages
@_spi(Simulation) import RaftoralNode
import RaftoralTemporalMessages
import RaftoralTransport

/// A program that starts workflows of SDK workers, sends them signals, and waits for their results, through whichever node it
/// happens to ask.
final class WorkerClient {
    let host = "x1"
    let log: EventLog
    private unowned let simulation: Simulation
    private let profile: WorkerProfile
    private let checker: ExecutionChecker
    private let loop: SimulatedLoop
    private let environment: Environment
    private let connection: NodeConnection
    private var random: SeededRandom
    private var runs: [StartedRun] = []
    private var openCount = 0
    private var isAsking = true

    private struct StartedRun {
        let workflowID: String
        let input: WorkerWorkflow.Input
        /// Empty until the start is acknowledged.
        var runID = ""
        var acknowledgedSignals: [Int] = []
        var isSignalling = true
        /// Of the run that has ended, as a client reads it.
        var history: [UInt8]?

        var isOver: Bool { history != nil && !isSignalling }
        var execution: Temporal.WorkflowExecution { .init(workflowID: workflowID, runID: runID) }
    }

    private typealias Path = TemporalWorkflowServicePath
    private static let openCountMax = 3

    init(_ simulation: Simulation, _ profile: WorkerProfile, _ checker: ExecutionChecker) {
        self.simulation = simulation
        self.profile = profile
        self.checker = checker
        log = EventLog(world: simulation.world)
        random = simulation.world.random("worker client")
        loop = SimulatedLoop(world: simulation.world, host: host)
        loop.promptTurnsPerMille = simulation.profile.promptTurnsPerMille
        environment = loop.environment(
            network: simulation.network.interface(of: loop), disk: MachineDisk(.init(), liesAboutSync: false),
            randomSeed: random.next())
        connection = NodeConnection(simulation, environment, random: SeededRandom(seed: random.next()))
    }

    // MARK: - Life

    func begin() { loop.deliver { [unowned self] in startLater() } }

    /// Begins nothing more; what is under way is brought to its end.
    func stopAsking() { isAsking = false }

    var isIdle: Bool { !isAsking && openCount == 0 }

    var waitingFor: String? {
        guard !isIdle else { return nil }
        let open = runs.filter { !$0.isOver }.map {
            "\($0.workflowID) (\($0.runID.isEmpty ? "not started" : $0.runID))"
        }
        return "\(host) waits for \(open.joined(separator: ", "))"
    }

    func end() { loop.crash(endWork: { _ in }) { connection.close() } }

    private func after(_ milliseconds: UInt64, _ action: @escaping () -> Void) {
        _ = environment.clock.schedule(after: .milliseconds(milliseconds), action)
    }

    // MARK: - Starts

    private func startLater() {
        after(random.draw(1...2 * profile.thinkMilliseconds)) { [unowned self] in
            guard isAsking else { return }
            if openCount < Self.openCountMax { start() }
            startLater()
        }
    }

    private func start() {
        let index = runs.count
        let input = WorkerWorkflow.Input(
            partCount: Int64(random.draw(1...3)), waitMilliseconds: Int64(random.drawLogarithmic(1...2_000)),
            signalCount: Int64(random.draw(0...3)), timeoutMilliseconds: profile.taskTimeoutMilliseconds)
        let id = "sdk-\(index + 1)"
        runs.append(StartedRun(workflowID: id, input: input))
        openCount += 1
        simulation.statistics.executionsStarted += 1
        let request = Temporal.StartWorkflowExecutionRequest(
            namespace: "default", workflowID: id, workflowType: .init(name: WorkerWorkflow.type),
            taskQueue: .init(name: WorkerWorkflow.taskQueue, kind: .normal),
            input: Temporal.payloads(text: input.text),
            workflowTaskTimeout: .init(milliseconds: profile.taskTimeoutMilliseconds), identity: host,
            requestID: "start-\(id)")
        connection.insist(Path.startWorkflowExecution, request, Temporal.StartWorkflowExecutionResponse.self) {
            [unowned self] result in
            switch result {
            case .failure(let status): checker.fail("a start is accepted", "\(id): \(status)")
            case .success(let response):
                log.record("\(id) is run \(response.runID)")
                runs[index].runID = response.runID
                signal(index, 1, of: Int(input.signalCount) + random.draw(0...2))
                awaitEnd(index, [])
            }
        }
    }

    // MARK: - Signals

    /// Sends one signal after the other; the run may end before the last one.
    private func signal(_ index: Int, _ number: Int, of count: Int) {
        guard number <= count else { return finishSignals(index) }
        let request = Temporal.SignalWorkflowExecutionRequest(
            namespace: "default", workflowExecution: runs[index].execution, signalName: "news",
            input: Temporal.payloads(text: "\(number)"), identity: host,
            requestID: "signal-\(runs[index].workflowID)-\(number)")
        after(random.drawLogarithmic(1...1_000)) { [unowned self] in
            send(request) { [unowned self] isAcknowledged in
                guard isAcknowledged else { return finishSignals(index) }
                runs[index].acknowledgedSignals.append(number)
                simulation.statistics.signals += 1
                // As a client does that did not get the answer.
                guard random.chance(perMille: 100) else { return signal(index, number + 1, of: count) }
                send(request) { [unowned self] _ in signal(index, number + 1, of: count) }
            }
        }
    }

    private func send(
        _ request: Temporal.SignalWorkflowExecutionRequest, completion: @escaping (_ isAcknowledged: Bool) -> Void
    ) {
        connection.insist(Path.signalWorkflowExecution, request, Temporal.SignalWorkflowExecutionResponse.self) {
            [unowned self] result in
            switch result {
            case .success: completion(true)
            case .failure(GRPCStatus(.notFound, "workflow execution already completed")): completion(false)
            case .failure(let status):
                checker.fail("a run can be signaled", "\(request.workflowExecution?.workflowID ?? ""): \(status)")
            }
        }
    }

    private func finishSignals(_ index: Int) {
        runs[index].isSignalling = false
        finish(index)
    }

    // MARK: - Results

    private func awaitEnd(_ index: Int, _ token: [UInt8]) {
        let request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: "default", execution: runs[index].execution, nextPageToken: token, waitNewEvent: true,
            historyEventFilterType: .closeEvent)
        connection.insist(
            Path.getWorkflowExecutionHistory, request, Temporal.GetWorkflowExecutionHistoryResponse.self,
            timeout: .seconds(random.draw(4...30))
        ) { [unowned self] result in
            guard case .success(let response) = result else { return lose(index, result) }
            if let end = Temporal.events(of: response.history).last { return readEnd(index, end) }
            if response.nextPageToken.isEmpty {
                checker.fail(
                    "who waits for a result may go on to wait", "\(runs[index].workflowID): no event, no token")
            }
            answerAttemptInDoubt(of: runs[index])
            awaitEnd(index, response.nextPageToken)
        }
    }

    /// After a restore, a recovery or a slow switch, a single attempt whose end nobody has seen waits for an operator.
    /// After a switch, its worker first gets time to report.
    private func answerAttemptInDoubt(of run: StartedRun) {
        let statistics = simulation.statistics
        let isAfterSwitch = statistics.slowlyPromotedAt.map { simulation.world.now > $0 + .seconds(45) } ?? false
        guard statistics.restores + statistics.recoveries > 0 || isAfterSwitch else { return }
        let request = GetPausedStepsRequest(workflowID: run.workflowID, runUUID: run.runID)
        connection.insist(GetPausedStepsRequest.methodPath, request, GetPausedStepsRequest.Answer.self) {
            [unowned self] result in
            guard let step = try? result.get().steps.first else { return }
            var answer = AnswerStepRequest(retrying: step, of: run.workflowID, runUUID: run.runID)
            answer.answer = "fail"
            connection.insist(AnswerStepRequest.methodPath, answer, AnswerStepRequest.Answer.self) { _ in }
        }
    }

    private func lose<Answer>(_ index: Int, _ result: Result<Answer, GRPCStatus>) {
        checker.fail("nothing acknowledged is lost", "result of \(runs[index].workflowID): \(result)")
    }

    private func readEnd(_ index: Int, _ end: Temporal.HistoryEvent) {
        guard case .workflowExecutionCompletedEventAttributes = end.attributes else {
            return checker.fail("a workflow's result is right", "\(runs[index].workflowID) ended with \(end.eventType)")
        }
        let pageEventCount = Int32(random.pick([0, 0, 7, 20]) ?? 0)
        connection.readHistory(of: runs[index].execution, pageEventCount: pageEventCount) { [unowned self] result in
            guard case .success(let history) = result else { return lose(index, result) }
            runs[index].history = history
            checker.check(Temporal.events(of: history), of: runs[index].runID)
            finish(index)
        }
    }

    private func finish(_ index: Int) {
        let run = runs[index]
        guard run.isOver, let history = run.history else { return }
        checker.checkSignals(Temporal.events(of: history), of: run.runID, acknowledged: run.acknowledgedSignals)
        log.record("\(run.workflowID) has ended")
        simulation.statistics.executionsEnded += 1
        openCount -= 1
    }

    /// Forgets the runs that began after the backup. Those that were open in it get their signals again, and have to end again.
    func resume(afterRestoreOf backups: [GroupID: Backup], _ shards: DefaultShards) {
        runs.removeAll { shards[$0.workflowID].observedExecution(workflowID: $0.workflowID) == nil }
        for (index, started) in runs.enumerated() {
            let node = shards[started.workflowID]
            guard let run = node.observedExecution(workflowID: started.workflowID),
                run.isRunning || run.state.closedIndex > backups.lastIndex(on: node)
            else { continue }
            runs[index] = StartedRun(workflowID: started.workflowID, input: started.input, runID: started.runID)
            openCount += 1
            simulation.statistics.executionsEnded -= 1
            loop.deliver { [unowned self] in
                signal(index, 1, of: Int(started.input.signalCount))
                awaitEnd(index, [])
            }
        }
    }

    /// Every acknowledged run is there, once, with the history that its client read.
    func check(_ shards: DefaultShards) {
        for started in runs where !started.runID.isEmpty {
            let node = shards[started.workflowID]
            guard let run = node.observedExecution(workflowID: started.workflowID, runID: started.runID) else {
                checker.fail("nothing acknowledged is lost", "\(started.workflowID), run \(started.runID), is gone")
                return
            }
            if let newest = node.observedExecution(workflowID: started.workflowID), newest.id != run.id {
                checker.fail(
                    "a request starts one run",
                    "\(started.workflowID) has the runs \(started.runID) and \(newest.execution.runID)")
            }
            if let history = started.history, history != run.history.bytes {
                checker.fail(
                    "an ended workflow stays as it is",
                    "\(started.workflowID), run \(started.runID): the history is another one than its client read")
            }
        }
    }
}
