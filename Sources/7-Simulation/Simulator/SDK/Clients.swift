import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// The machine of the clients and of the operator. It runs the steps of a plan side by side, over a few connections.
final class Clients {
    let outside: Outside
    let machine: ClientMachine
    /// Exercises ask it how the cluster fares.
    weak var examination: Examination?
    /// Nil unless the plan has steps for it.
    var objects: ObjectApp?
    var errands: Errands?
    /// The operator runs one export or import at a time for each cast, and one import for all.
    var transferring: Set<Cast> = []
    var isImporting = false
    /// The newest file of `export` for each workflow id.
    var exports: [String: String] = [:]
    /// The revisions of variables that the clients have seen last.
    var revisions: [String: UInt64] = [:]
    /// A time of the cluster after each acknowledged limit, by the number of its step.
    var limitTimes: [Int: Int64] = [:]
    /// The runs that had begun before each batch job, by the number of its step.
    var runsBeforeJobs: [Int: Set<String>] = [:]
    /// The base run of the last reset of each workflow id.
    var resetBases: [String: Temporal.WorkflowExecution] = [:]
    var resumedSchedules: Set<Cast> = []
    private(set) var openStepCount = 0
    /// For each writing method, with the suffix of a cast: the calls so far, and those whose outcome is unknown.
    private(set) var tallies: [String: (sent: Int, open: Int)] = [:]
    /// The features whose steps have succeeded, for each workflow id.
    private(set) var features: [String: Set<Feature>] = [:]
    private var callers: [Caller] = []
    private var workflowIDs: [Int: String] = [:]
    private var repetitions: [Int: [() async -> Void]] = [:]

    init(_ outside: Outside, _ network: SimulatedNetwork) {
        var random = outside.world.random("clients")
        (self.outside, machine) = (outside, ClientMachine("c1", network, seed: random.next()))
        callers = (0..<3).map { _ in Caller(outside, machine.environment, seed: random.next()) }
    }

    var auditor: Auditor { outside.auditor }
    var caller: Caller { callers[0] }

    func caller(of step: Plan.Step) -> Caller { callers[step.number % callers.count] }

    func run(_ body: @escaping () async -> Void) {
        openStepCount += 1
        machine.loop.run { [self] in
            await body()
            openStepCount -= 1
        }
    }

    func end() { machine.loop.crash(endWork: { _ in }) { for caller in callers { caller.close() } } }

    // MARK: - The arguments of a step

    /// A step keeps its workflow when the schedule starts the next one.
    func workflowID(_ step: Plan.Step) -> String {
        let id = workflowIDs[step.number] ?? outside.scheduledIDs[step[0]] ?? step[0]
        workflowIDs[step.number] = id
        return id
    }

    /// By `Parameter.id` and `Parameter.run`.
    func execution(_ step: Plan.Step) -> Temporal.WorkflowExecution {
        let id = workflowID(step)
        let known = outside.runIDs[id] ?? []
        let runID = ["newest": known.last, "previous": known.dropLast().last, "first": known.first][step[1]]
        return .init(workflowID: id, runID: runID.flatMap { $0 } ?? "")
    }

    func call(_ kind: Effect.Kind, _ step: Plan.Step) -> Call { auditor.call(kind, step.tag, on: workflowID(step)) }

    // MARK: - Calls

    /// A later step may send the request again.
    @discardableResult
    func write<Request: MethodRequest>(
        _ request: Request, _ step: Plan.Step, noting calls: [Call] = [],
        isFinal: @escaping (Request.Answer) -> Bool = { _ in true }
    ) async -> Request.Answer? {
        let send: () async -> Result<Request.Answer, GRPCStatus> = { [unowned self] in
            let (path, begin) = (Request.methodPath + step.cast.suffix, outside.now)
            tallies[path] = (tallies[path].map { $0.sent + 1 } ?? 1, tallies[path].map { $0.open + 1 } ?? 1)
            var attemptCount = 0
            // Some clients wait for longer than the nodes do.
            let timeout: UInt64 = step.number % 4 == 0 ? 15 : 4
            let result = await caller(of: step).send(request, noting: calls, timeout: timeout, isFinal: isFinal) {
                attemptCount += 1
            }
            if attemptCount == 1, result.isCertain { tallies[path]?.open -= 1 }
            outside.log.record(
                "\(step.tag) \(step.words[0]): \(result.summary) after \((outside.now - begin) / 1_000_000) ms")
            return result
        }
        keep(step) {
            for call in calls { call.isRepeated = true }
            _ = await send()
        }
        let era = outside.era
        guard let answer = try? await send().get() else { return nil }
        didSucceed(step)
        // The network may deliver the answer of a lost cluster after its restore.
        return era == outside.era ? answer : nil
    }

    func read<Request: MethodRequest>(_ request: Request, _ step: Plan.Step) async -> Request.Answer? {
        try? await caller(of: step).send(request).get()
    }

    /// Nil with several groups, because each has a time of its own, and from a node without a leader, which reads its own clock.
    func clusterTime(_ step: Plan.Step) async -> Int64? {
        guard !outside.hasGroups, let overview = await read(GetOverviewRequest(), step) else { return nil }
        return overview.stateMilliseconds == 0 ? overview.nowMilliseconds : nil
    }

    func keep(_ step: Plan.Step, repetition: @escaping () async -> Void) {
        repetitions[step.number, default: []].append(repetition)
    }

    func repeatWrites(ofStep number: Int) async { for repetition in repetitions[number] ?? [] { await repetition() } }

    func didSucceed(_ step: Plan.Step) {
        guard let action = step.action, action.hasCast, action.feature.isOfWorkflows || action.feature == .workflows
        else { return }
        let isScheduled = outside.scheduledIDs[step[0]] != nil
        guard isScheduled || action.feature != .schedules else { return }
        features[workflowID(step), default: []].formUnion(
            step.words.compactMap { Feature.ofWords[$0] } + [action.feature] + (isScheduled ? [.schedules] : []))
    }

    /// Reads a run, so that the auditor has its history after its deletion.
    func run(_ execution: Temporal.WorkflowExecution, _ step: Plan.Step) async -> Run? {
        var named = execution
        if named.runID.isEmpty {
            let request = Temporal.DescribeWorkflowExecutionRequest(namespace: defaultNamespace, execution: execution)
            guard let found = await read(request, step)?.workflowExecutionInfo?.execution else { return nil }
            named = found
        }
        return await caller(of: step).history(of: named).map {
            Run(workflowID: named.workflowID, runID: named.runID, events: $0)
        }
    }
}

extension Result where Failure == GRPCStatus {
    fileprivate var isCertain: Bool { if case .failure(let status) = self { status.isRefusal } else { true } }
    fileprivate var summary: String { if case .failure(let status) = self { "\(status)" } else { "done" } }
}
