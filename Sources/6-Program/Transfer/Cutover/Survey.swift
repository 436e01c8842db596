import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralTemporalMessages

/// Finds the obstacles to a move, and the relatives of the selected runs. It only reads, on both sides.
final class Survey {
    /// A run is looked up for changes, read twice with two calls, terminated, and looked up once more.
    private static let callsPerMove = 7.0
    /// A schedule is read again, paused and drained. A task queue is checked for workers twice, and for its settings.
    private static let (callsPerSchedule, callsPerQueue) = (5, 7)
    /// The look for workers, and the lag of the last list.
    private static let fixedSeconds = 3
    /// A survey that began longer ago than this is repeated before the first fence.
    private static let freshTime = Nanoseconds.seconds(10)

    private let sides: Sides
    /// The obstacles that prevent the move. An ended run that cannot come is none.
    private(set) var obstacleCount = 0
    private let checksEndedRuns: Bool
    private var (runCount, busyCount) = (0, 0)
    private let beganMicroseconds: Int64
    private var work = ""
    private var timeouts = PauseTimeouts()
    /// Ended runs show what later runs may do.
    private var pastTimeouts = PauseTimeouts()

    init(_ sides: Sides, checksEndedRuns: Bool) {
        (self.sides, self.checksEndedRuns) = (sides, checksEndedRuns)
        beganMicroseconds = sides.context.environment.clock.wallMilliseconds * 1_000
    }

    func run(with schedules: [SourceSchedule]) async throws {
        let (catalog, clock) = (sides.catalog, sides.context.environment.clock)
        // Any selected run may name relatives that the query does not select.
        let ended = checksEndedRuns ? "1" : RunFilter.terminated
        let filter = sides.query.isEmpty ? "state IN ('mentioned', 'running') OR state = 'ended' AND \(ended)" : "1"
        let began = clock.continuousNow
        sides.surveyTime = began
        try await checkAll(filter, onlyChanged: false)
        let secondsPerCall = max(
            Double(clock.continuousNow - began) / 1e9 / Double(2 * max(1, runCount)),
            1 / Double(max(1, sides.source.callsPerSecond)))
        let calls = Double(try catalog.count(RunFilter.open)) * Self.callsPerMove
        let otherCalls = schedules.count * Self.callsPerSchedule + sides.queues.names.count * Self.callsPerQueue
        sides.report.pauseSeconds =
            calls == 0
            ? 0 : Self.fixedSeconds + Int(calls * secondsPerCall) + otherCalls / max(1, sides.source.callsPerSecond)
        try await checkRisks(with: schedules)
        try await checkNamespace()
        if checksEndedRuns, busyCount > 0 {
            sides.report.warn(
                "the import will wait for work in progress, such as \(work) (runs with such work: \(busyCount))")
        }
    }

    /// Finds the work that the move itself would fail, or start too early.
    private func checkRisks(with schedules: [SourceSchedule]) async throws {
        let options = sides.options
        // A copy pauses nothing. After the first fence a refusal would only prolong the pause, so `ReleaseReview` takes over.
        let asks = try options.phase != .copy && sides.catalog.count(RunFilter.paused) == 0
        func report(_ kind: ImportReport.Kind, _ risk: String, isAllowed: Bool) {
            if asks, !isAllowed { obstruct(kind, ForeignName(), risk) } else { sides.report.warn(risk) }
        }
        for schedule in schedules {
            timeouts.add(schedule, at: beganMicroseconds / 1_000)
            if let risk = try await schedule.waitingRisk(at: beganMicroseconds / 1_000_000, on: sides.source) {
                report(.setting, risk, isAllowed: options.allowsWaitingActions)
            }
        }
        let attemptSeconds = min(Int(timeouts.attemptMilliseconds / 1_000), Int(options.waitTime / .seconds(1)))
        let seconds = sides.report.pauseSeconds + max(Int(options.quietTime / .seconds(1)), attemptSeconds)
        let advice = options.allowsTimeouts ? "" : ": raise it, let that work end, or give --allow-timeouts"
        for risk in timeouts.risks(pauseSeconds: seconds) {
            report(.timeout, risk + advice, isAllowed: options.allowsTimeouts)
        }
        for risk in pastTimeouts.risks(pauseSeconds: seconds) { sides.report.warn(risk) }
    }

    /// Checks the runs that have begun or changed since the first survey, as long as an obstacle still costs no fence.
    func repeatIfStale() async throws {
        guard let time = sides.surveyTime, try sides.catalog.count(RunFilter.paused) == 0,
            sides.hasWaited || sides.context.environment.clock.continuousNow - time > Self.freshTime
        else { return }
        try await sides.listSource(onlyRecent: true)
        try await checkAll("state IN ('mentioned', 'running')", onlyChanged: true)
        try await checkNamespace()
        if obstacleCount > 0 { throw Sides.Stop() }
    }

    private func checkAll(_ filter: String, onlyChanged: Bool) async throws {
        let catalog = sides.catalog
        let total = try catalog.count(filter)
        var last: RunCatalog.Row?
        while try catalog.next(filter, after: last) != nil {
            try await sides.context.repeatConcurrently(width: Sides.concurrentCountMax) { [self] in
                guard let row = try catalog.next(filter, after: last) else { return false }
                last = row
                do {
                    let isDue = onlyChanged ? try await hasChanged(row.name) : true
                    if isDue { try await check(row.name) }
                } catch  where error.callCode == .outOfRange {
                    if row.state != .ended { obstruct(.refused, row.name, "\(error)") }
                    if row.state == .ended, checksEndedRuns { sides.add(.refused, row.name, "\(error)") }
                }
                runCount += 1
                sides.context.reporter.progress("Checking runs", done: runCount, of: runCount <= total ? total : nil)
                return true
            }
        }
    }

    /// The start of an attempt adds no event, and events wait while a workflow task is under way.
    private func hasChanged(_ name: ForeignName) async throws -> Bool {
        guard let found = try await sides.describe(name) else { return false }
        let hasSameLength = try sides.catalog.matches(name, "checked_length = \(found.info.historyLength)")
        return !hasSameLength || found.pendingWorkflowTask?.state == .started
            || found.pendingActivities.contains { $0.state != .scheduled }
    }

    private func checkNamespace() async throws {
        if !sides.source.namespace.isExactly(sides.target.namespace), !sides.options.allowsRename,
            try sides.catalog.count(RunFilter.open) > 0, try sides.catalog.count(RunFilter.paused) == 0
        {
            obstruct(
                .setting, ForeignName(),
                CutoverOptions.renameProblem(from: sides.source.namespace, to: sides.target.namespace))
        }
        let usage = try await sides.target.call(
            GetNamespaceUsageRequest(namespace: sides.target.namespace), tolerating: [.notFound])
        let count = Int64(try sides.catalog.count(RunFilter.state(.running)))
        guard let usage, let quota = usage.limits[NamespaceLimit.running.rawValue], quota > 0,
            count > max(0, quota - usage.runningCount)
        else { return }
        obstruct(
            .setting, ForeignName(),
            "\(count) more running workflows exceed the quota of \(quota): raise it by 'raftoral namespace update --max-running'"
        )
    }

    private func check(_ name: ForeignName) async throws {
        guard let run = try await SourceRun.read(name, from: sides.source) else {
            try await sides.describe(name)
            return
        }
        try sides.catalog.set(name, checkedLength: run.description.info.historyLength)
        // Workflows may continue as new faster than the survey could follow them.
        if run.description.info.startTime?.clampedMicroseconds ?? 0 > beganMicroseconds {
            try sides.catalog.note(run.description.info)
        } else {
            try sides.include(run)
        }
        guard let state = try sides.catalog.state(of: name), state == .running || state == .ended else { return }
        if try sides.hasReappeared(name, closedMicroseconds: run.closedMicroseconds) {
            return try sides.leaveReappeared(name)
        }
        if run.fenceID == sides.target.record.id, sides.target.record.phase == .done {
            // It has moved here, and has been deleted since.
            return try sides.catalog.set(name, .left)
        }
        if !sides.isForced, run.fenceID == sides.target.record.id, sides.target.record.phase == .undone,
            try await LateFences(source: sides.source, target: sides.target, context: sides.context).isStranded(name)
        {
            return obstruct(.fencedElsewhere, name, LateFences.problem)
        }
        if !sides.isForced, try await sides.isFencedElsewhere(run) {
            return obstruct(
                .fencedElsewhere, name,
                "import \(run.fenceID ?? "") has taken this run, and this cluster lacks it. "
                    + "Check --address and --namespace. --force leaves such runs out")
        }
        guard run.isRunning || checksEndedRuns else { return }
        if try sides.catalog.matches(name, RunFilter.here()) {
            return obstruct(.refused, name, FamilyMove.presentProblem)
        }
        if run.isRunning {
            timeouts.add(run, at: beganMicroseconds / 1_000, sides.options)
        } else {
            pastTimeouts.add(run, at: beganMicroseconds / 1_000, sides.options)
        }
        if let found = sides.work(of: run) {
            (work, busyCount) = (found, busyCount + 1)
            try sides.catalog.set(name, isBusy: true)
        }
        for result in try await sides.target.check([run.transferred(from: sides.source, .saved)])
        where result.outcome == .refused {
            sides.add(.refused, name, result.text)
            if run.isRunning { obstacleCount += 1 }
        }
    }

    private func obstruct(_ kind: ImportReport.Kind, _ name: ForeignName, _ message: String) {
        obstacleCount += 1
        sides.add(kind, name, message)
    }
}

extension ImportResult {
    var text: String { eventID == 0 ? problem : "event \(eventID): \(problem)" }
}
