import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

typealias RunFilter = RunCatalog.Filter

/// The source and the cluster, and what the steps of a cut-over have learned about them.
final class Sides {
    /// Runs, or families of runs, that an import works on at a time.
    static let concurrentCountMax = 32
    /// Task queues whose workers an import looks for, and whose settings it copies.

    /// An idle worker polls again within this time, and the source delivers a message within it.
    static let quietMicroseconds: Int64 = 70_000_000

    /// A later list covers the runs that ended up to this long before the newest one of the list before it.
    static let overlapMicroseconds: Int64 = 600_000_000

    /// Ends the command before the release. The report says why.
    struct Stop: Error {}

    let source: TemporalSource
    let target: ImportTarget
    let context: TransferContext
    let options: CutoverOptions
    var query: String { options.query }
    var isForced: Bool { options.isForced }
    let catalog: RunCatalog
    var report = ImportReport()
    var queues = KnownQueues()
    /// The last end of a run that the source has listed.
    var listedMicroseconds: Int64 = 0
    /// The last poll for activities that the source has listed.
    var activityPollMicroseconds: Int64 = 0
    /// When this command has asked the operator to switch, until it has reported the timeouts since then.
    var switchMicroseconds: Int64?
    /// A worker has acted on a run during its move.
    var hasSeenWorker = false
    private var lastWait: (text: String, time: Nanoseconds)?
    /// The present step has waited since then.
    var waitBegan: Nanoseconds?
    var hasWaited: Bool { lastWait != nil }
    /// When the survey began, if this command has made one.
    var surveyTime: Nanoseconds?

    init(source: TemporalSource, target: ImportTarget, context: TransferContext, options: CutoverOptions) throws {
        source.requireAuthority = { try await target.update() }
        (self.source, self.target, self.context) = (source, target, context)
        self.options = options
        catalog = try RunCatalog()
    }

    func add(_ kind: ImportReport.Kind, _ name: ForeignName, _ message: String) {
        report.add(kind, workflowID: name.workflowID, runID: name.runID, message)
    }

    func awaitedAttempts(of run: SourceRun) -> [Temporal.PendingActivityInfo] {
        run.startedActivities.filter { !options.asynchronousTypes.contains($0.activityType.name) }
    }

    /// What the fence of a run has to wait for, if anything.
    func work(of run: SourceRun) -> String? {
        guard run.isRunning else { return nil }
        let (name, now) = (run.name.text, context.environment.clock.wallMilliseconds * 1_000)
        // The history lacks the answers to messages for as long as a workflow task is under way.
        if run.hasTaskUnderWay { return isForced ? nil : "a workflow task of \(name)" }
        if run.hasMessageInFlight, !isForced || now - run.lastTaskMicroseconds < Self.quietMicroseconds {
            return "a message of \(name) to another workflow"
        }
        if isForced { return nil }
        if let activity = awaitedAttempts(of: run).first { return "activity '\(activity.activityID)' of \(name)" }
        // No query reaches a worker that has only activities. It would take a retry that becomes due before the fence.
        guard now - activityPollMicroseconds < Self.quietMicroseconds else { return nil }
        let due = run.description.pendingActivities.first {
            $0.attempt > 1 && (now - 500_000...now + 2_000_000).contains($0.scheduledTime?.clampedMicroseconds ?? 0)
        }
        return due.map { "the next attempt of activity '\($0.activityID)' of \(name)" }
    }

    /// Pauses for a moment, and tells the operator why from time to time.
    func wait(_ text: String, atMost bound: Nanoseconds? = nil) async throws {
        let now = context.environment.clock.now
        let began = waitBegan ?? now
        waitBegan = began
        guard now - began < bound ?? options.waitTime else {
            throw stop(.timeout, ForeignName(), "the command has waited \((now - began) / .seconds(1)) s for \(text)")
        }
        if lastWait.map({ now - $0.time > .seconds($0.text == text ? 30 : 2) }) ?? true {
            lastWait = (text, now)
            context.reporter.note("Waiting for \(text)")
        }
        await context.pause(.milliseconds(500))
    }

    func wait(forWork work: String, of count: Int) async throws {
        try await wait(
            work + (count > 1 ? ", and \(count - 1) more." : ".")
                + (isForced ? "" : " --async-activity TYPE does not wait for the attempts of a type."))
    }

    /// Runs `body` concurrently for the runs that match now.
    func each(_ filter: String, _ step: String? = nil, _ body: @escaping (RunCatalog.Row) async throws -> Void)
        async throws
    {
        let total = try catalog.makeDue(filter)
        var done = 0
        try await context.repeatConcurrently(width: min(total, Self.concurrentCountMax)) { [self] in
            guard let row = try catalog.nextDue() else { return false }
            try await body(row)
            done += 1
            if let step { context.reporter.progress(step, done: done, of: total) }
            return true
        }
    }

    // MARK: - The source

    /// A paused run has a status of its own. Temporal's SQL stores take a missing close time for the latest one.
    private var recentFilter: String {
        "(ExecutionStatus = 'Running' OR CloseTime IS NULL OR CloseTime >= \(max(0, listedMicroseconds - Self.overlapMicroseconds) * 1_000))"
    }

    /// Lists the selected runs, or those that are running or may have ended since the last list. Returns whether the list lacks a fence.
    @discardableResult
    func listSource(onlyRecent: Bool = false) async throws -> Bool {
        var (count, lags) = (0, false)
        do {
            try await source.list(onlyRecent ? (query.isEmpty ? "" : "(\(query)) AND ") + recentFilter : query) {
                page in
                for info in page where !info.name.runID.isEmpty {
                    try note(info)
                    if info.isRunning, try catalog.state(of: info.name) == .fenced { lags = true }
                    if !info.isRunning { listedMicroseconds = max(listedMicroseconds, info.closedMicroseconds) }
                }
                count += page.count
                if !onlyRecent { context.reporter.progress("Listing the source's runs", done: count, of: nil) }
            }
        } catch  where onlyRecent && error.callCode == .invalidArgument {
            // Not every visibility store can combine conditions.
            return try await listSource()
        }
        return lags
    }

    /// Returns nil if the source has no such run.
    @discardableResult
    func describe(_ name: ForeignName) async throws -> Temporal.DescribeWorkflowExecutionResponse? {
        let found = try await source.describe(workflowID: name.workflowID, runID: name.runID)?.value
        guard !name.runID.isEmpty else { return found }
        if var info = found?.info {
            info.execution = name
            try note(info)
        } else if try catalog.state(of: name)?.isHeld != true {
            try catalog.set(name, .left)
        }
        return found
    }

    /// Makes the run and its relatives part of the move.
    func include(_ run: SourceRun) throws {
        try catalog.mention([run.name] + run.relatives)
        if let info = run.description.workflowExecutionInfo { try note(info) }
        for queue in run.activityQueues { note(queue: queue.text, isInUse: run.isRunning) }
    }

    /// Whether another import has fenced the run, and has not been undone.
    func isFencedElsewhere(_ run: SourceRun) async throws -> Bool {
        guard let id = run.fenceID, id != target.record.id else { return false }
        return try await describe(run.name.newest)?.info.name == run.name
    }

    /// Whether the source has started the run after an earlier one of its id had moved.
    func hasReappeared(_ name: ForeignName, closedMicroseconds: Int64) throws -> Bool {
        try catalog.moved(beside: name).map { $0.closedMicroseconds <= closedMicroseconds } ?? false
    }

    func leaveReappeared(_ name: ForeignName) throws {
        guard try catalog.state(of: name) != .left else { return }
        try catalog.mention([name])
        try catalog.set(name, .left)
        if try catalog.matches(name, RunFilter.terminated) {
            return report.warn(
                "run \(name.runID) of \(name.text) was started and terminated on the source after the move, and stays there"
            )
        }
        add(
            .reappeared, name,
            "the source has started this run after the workflow had moved. Switch the client that started it, "
                + "and decide which of the two runs continues")
    }

    func noteVanished(_ name: ForeignName) async throws {
        guard try catalog.state(of: name)?.isHeld == true else { return try catalog.set(name, .left) }
        try await keepHeld(
            name, .vanished,
            "the source has deleted the run. Only a copy from before its termination is left, which may lack signals and results"
        )
    }

    /// Describes a message of the run that failed because its receiver had been fenced, if there is one.
    func lostMessage(of run: SourceRun) async throws -> String? {
        for (receiver, time) in run.unreached {
            guard let held = try catalog.held(workflowID: receiver.text),
                let info = try await describe(held.name)?.info,
                info.status == .terminated, info.closedMicroseconds <= time
            else { continue }
            return "its signal or cancel request to \(held.name.text) failed, because that workflow had already moved"
        }
        return nil
    }

    private func note(_ info: Temporal.WorkflowExecutionInfo) throws {
        try catalog.note(info)
        note(queue: info.taskQueue, isInUse: info.isRunning)
    }

    func note(queue: String, isInUse: Bool) {
        guard !queues.add(queue, isInUse: isInUse) else { return }
        report.warn(
            "there are too many task queues to check all for workers and rate limits: check the idle ones yourself"
        )
    }

    func saveQueues() async throws { if let note = queues.takeNote() { try await target.update(notes: [note]) } }

    // MARK: - The cluster

    func listTarget(onlyRecent: Bool = false) async throws {
        var count = 0
        do {
            try await target.list(onlyRecent ? recentFilter : "") { page in
                for info in page { try catalog.noteHere(info) }
                count += page.count
                if count > 0 { context.reporter.progress("Listing the cluster's runs", done: count, of: nil) }
            }
        } catch  where error.callCode == .notFound {
            // The import has yet to create the namespace.
        }
    }

    func readJournal() async throws {
        let states: [HoldStage: RunCatalog.State] = [.saved: .saved, .fenced: .fenced, .failed: .failed]
        try await target.heldRuns { page in
            for run in page {
                guard let state = states[run.stage] else { continue }
                let name = ForeignName(workflowID: run.workflowID, runID: run.runID)
                try catalog.mention([name])
                guard try catalog.state(of: name) != state else { continue }
                try catalog.set(name, state)
                try catalog.set(name, parent: ForeignName(workflowID: run.parentWorkflowID, runID: run.parentRunID))
                if state == .failed { add(.held, name, run.problem) }
            }
        }
    }

    /// Keeps a run held after the release, until an operator decides.
    func keepHeld(_ name: ForeignName, _ kind: ImportReport.Kind, _ problem: String) async throws {
        guard try catalog.state(of: name) != .failed else { return }
        let run = HeldRun(workflowID: name.workflowID, runID: name.runID, stage: .failed, problem: problem)
        for result in try await target.mark([run]) where result.outcome == .refused {
            throw stop(.refused, name, result.problem)
        }
        try catalog.set(name, .failed)
        add(kind, name, problem)
    }

    func stop(_ kind: ImportReport.Kind, _ name: ForeignName, _ message: String) -> Stop {
        add(kind, name, message)
        return Stop()
    }
}
