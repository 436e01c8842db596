import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Moves a namespace, or a part of it, from Temporal into the cluster. docs/reference/import.md describes the steps.
package struct Cutover {
    private let sides: Sides
    private var source: TemporalSource { sides.source }
    private var target: ImportTarget { sides.target }
    private var catalog: RunCatalog { sides.catalog }
    private var context: TransferContext { sides.context }

    package init(source: TemporalSource, target: ImportTarget, context: TransferContext, query: String, isForced: Bool)
        throws
    {
        sides = try Sides(source: source, target: target, context: context, query: query, isForced: isForced)
    }

    /// Reports what `run` would do, and changes nothing on either side.
    package func check() async throws -> ImportReport {
        let settings = try await open()
        _ = try await survey(settings, checksEndedRuns: true)
        for (queue, poller) in try await WorkerWatch(sides: sides).polledQueues() {
            sides.report.warn(
                "worker '\(poller.identity)' has recently polled task queue '\(queue)': stop it for the move")
        }
        if isUnfinished { sides.report.warn("this import is unfinished: repeat the command without --check") }
        return try report(.checked, running: "\(RunFilter.open) OR state = 'fenced'", ended: RunFilter.state(.ended))
    }

    package func run(asks: Bool) async throws -> ImportReport {
        var settings = try await open()
        let schedules = ScheduleMove(settings, target: target, context)
        do {
            if [.releasing, .released].contains(target.record.phase) {
                try await begin(settings)
            } else if try await prepare(&settings, asks: asks) {
                try await move(schedules)
            }
        } catch is Sides.Stop {
            if isUnfinished {
                sides.report.warn(
                    "the import is unfinished, so its runs are held and the namespace starts none: repeat the command, or add --undo"
                )
            }
            var stopped = try report(.stopped, running: "0")
            stopped.held = try catalog.count("state IN ('saved', 'fenced', 'failed')")
            return stopped
        }
        if isUnfinished {
            try await target.release()
            for loss in try await schedules.resume(from: source) { sides.report.add(.setting, loss) }
            for difference in try await settings.differences(on: target) { sides.report.add(.setting, difference) }
        }
        try await compare()
        var result = try report(.imported, running: RunFilter.moved)
        if isUnfinished {
            try await target.update(phase: .done)
            // The query may no longer select the runs that an earlier command has fenced.
            result.running = max(result.running, Int(target.record.releasedCount))
        }
        return result
    }

    private var isUnfinished: Bool { ![.unspecified, .done, .undone].contains(target.record.phase) }
    private var isRepetition: Bool { target.record.phase == .done && isSameImport }
    private var isSameImport: Bool { target.record.source == source.name && target.record.query.isExactly(sides.query) }

    /// Reads the journal, the settings and the lists.
    private func open() async throws -> NamespaceSettings {
        let server = try await source.call(
            Temporal.GetClusterInfoRequest(), tolerating: [.unimplemented, .permissionDenied])
        guard server?.persistenceStore != "raftoral" else {
            throw TransferFailure(
                "\(source.address) is a Raftoral node: --from names the Temporal server, and --address the cluster"
                    + "\n  • 'raftoral export --move' moves workflows between Raftoral clusters.")
        }
        if let record = try await target.read() {
            guard ![.undoing, .discarding].contains(record.phase) else {
                throw TransferFailure("the import from \(record.source) is partly undone: finish that with --undo")
            }
            guard !isUnfinished || isSameImport else {
                throw TransferFailure(
                    "namespace '\(target.namespace)' has an unfinished import from \(record.source) "
                        + (record.query.isEmpty ? "without --query" : "with --query \"\(record.query)\"")
                        + ": repeat that command, or undo it with --undo")
            }
            try await sides.readJournal()
        }
        var settings = try await NamespaceSettings.read(from: source, context)
        try await settings.select(query: sides.query, on: target, context)
        sides.report.schedules = settings.schedules.count
        if isRepetition || isUnfinished && !target.record.closesNamespace {
            try await settings.leaveDeletedSchedules(on: target, context)
        }
        for warning in settings.warnings { sides.report.warn(warning) }
        let version = try await source.serverVersion()
        if !version.isEmpty, version.split(separator: ".").map({ Int($0) ?? 0 }).lexicographicallyPrecedes([1, 32]) {
            sides.report.warn(
                "Temporal \(version) records no ids of signals: one that a client repeats across the move acts twice")
        }
        try await sides.listTarget()
        try await sides.listSource()
        return settings
    }

    /// Returns whether the move can begin.
    private func survey(_ settings: NamespaceSettings, checksEndedRuns: Bool) async throws -> Bool {
        let obstacles = try await settings.obstacles(on: target, context)
        for obstacle in obstacles { sides.report.add(.setting, obstacle) }
        let survey = Survey(sides, checksEndedRuns: checksEndedRuns)
        try await survey.run()
        return obstacles.isEmpty && survey.obstacleCount == 0
    }

    /// Checks, asks, and begins the import. Returns false if a finished import has left nothing to do.
    private func prepare(_ settings: inout NamespaceSettings, asks: Bool) async throws -> Bool {
        let isResuming = try catalog.count("state IN ('saved', 'fenced')") > 0
        if !isResuming {
            guard try await survey(settings, checksEndedRuns: false) else { throw Sides.Stop() }
        }
        let (running, ended) = (try catalog.count(RunFilter.open), try catalog.count(RunFilter.state(.ended)))
        if isRepetition, running + ended == 0 {
            for warning in try await settings.keepOnlyNewSchedules(on: target, context) { sides.report.warn(warning) }
            if settings.schedules.isEmpty { return false }
        }
        let pause = sides.report.pauseSeconds > 0 ? " They pause for about \(sides.report.pauseSeconds) s." : ""
        context.reporter.note(
            "To move from \(source.name): running runs \(running), ended runs \(ended), schedules \(settings.schedules.count)."
        )
        context.reporter.note(
            "The import terminates the running runs on the source, and they continue in this cluster.\(pause)")
        if !isRepetition {
            let seconds = max(1, sides.report.pauseSeconds + ended / max(1, source.callsPerSecond))
            context.reporter.note(
                "Namespace '\(target.namespace)' of the cluster starts no workflows until the import ends, in \(seconds) s or more."
            )
        }
        context.reporter.note(ImportUndo.caveats)
        if asks {
            for warning in sides.report.warnings { context.reporter.warn(warning) }
            try await context.requireConsent("to move them")
        }
        if !isResuming { try await settings.apply(to: target, context) }
        try await begin(settings)
        // An earlier command may have stored more runs until `begin` shut it out.
        try await sides.readJournal()
        guard target.record.phase == .copying else { return false }
        // The source's retention is running for these, so nothing that can stop or wait comes before them.
        try await RunningRuns(sides: sides).readFenced()
        guard isResuming else { return true }
        // Once runs are paused, only a query justifies another survey, which finds the relatives that it does not select.
        if !sides.query.isEmpty {
            guard try await survey(settings, checksEndedRuns: false) else { throw Sides.Stop() }
        }
        try await settings.apply(to: target, context)
        return true
    }

    private func begin(_ settings: NamespaceSettings) async throws {
        // Fetching a few late runs must not interrupt a namespace that has already moved.
        try await target.begin(
            source: source.name, query: sides.query, closesNamespace: !isRepetition,
            sourceRetentionMilliseconds: settings.retentionMilliseconds)
    }

    private func move(_ schedules: ScheduleMove) async throws {
        let listedUntil = try catalog.lastClosedMicroseconds()
        if try catalog.count(RunFilter.state(.saved)) == 0 { try await EndedRuns(sides: sides).copyAll() }
        try await NamespaceSettings.copyQueues(sides.queues.sorted().map(\.text), from: source, to: target, context)
        let workers = WorkerWatch(sides: sides)
        try await workers.waitForWorkers()
        try await workers.waitForAttempts()
        try await Survey(sides, checksEndedRuns: false).repeatIfStale(listedUntil: listedUntil)
        try await workers.waitForAttempts()
        try await schedules.pause(on: source)
        try await RunningRuns(sides: sides).moveAll(listedUntil: listedUntil)
    }

    private func compare() async throws {
        try await target.heldRuns { page in
            for run in page where run.stage != .copied && run.stage != .exported {
                let name = ForeignName(workflowID: run.workflowID, runID: run.runID)
                guard try catalog.state(of: name) != .failed else { continue }
                try catalog.set(name, .failed)
                sides.add(.held, name, "the release has left the run at the stage '\(run.stage)': repeat the command")
            }
        }
        try await sides.listTarget()
        try await sides.listSource()
        try await sides.each(RunFilter.state(.running)) { try await sides.describe($0.name) }
        try await sides.each("state IN ('running', 'ended')") { row in
            if try sides.hasReappeared(row.name, closedMicroseconds: row.closedMicroseconds) {
                try sides.leaveReappeared(row.name)
            } else {
                sides.add(
                    row.state == .running ? .stillRunning : .missing, row.name,
                    "only the source has this run: repeat the command")
            }
        }
        try await sides.each("state = 'fenced' AND NOT \(RunFilter.here())") {
            sides.add(
                .missing, $0.name,
                "the cluster has released the run, and does not list it: check whether it was deleted")
        }
        try await sides.each(RunFilter.different) {
            sides.add(
                .different, $0.name, "the two sides differ in its status or its number of events: compare the histories"
            )
        }
    }

    private func report(
        _ outcome: ImportReport.Outcome, running: String, ended: String = "state = 'copied' AND NOT \(RunFilter.moved)"
    ) throws -> ImportReport {
        var report = sides.report
        report.outcome = outcome
        report.running = try catalog.count(running)
        report.ended = try catalog.count(ended)
        report.held = try catalog.count(RunFilter.state(.failed))
        if case let count = try catalog.count(RunFilter.state(.expired)), count > 0 {
            report.warn("ended runs that are older than the retention of the namespace here were left out: \(count)")
        }
        return report
    }
}
