import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Moves a namespace, or a part of it, from Temporal into the cluster, in these phases:
///
/// - before copy and switch: reads every running run, and stops if the cluster could not import one. `--check` also
///   reads the ended runs.
/// - `copy`: copies the settings and the ended runs. Until the release, the cluster answers `UNAVAILABLE` for each
///   workflow id that does not run there, unless its type has moved before.
/// - `switch`: keeps copying while it waits, and reads changed runs and all settings again. It saves each *family*, a
///   run with its running descendants, terminates its members, parents first, and reads them again. On the source,
///   schedules are paused, and runs terminated.
/// - `release`: lets runs and schedules continue in the cluster, and compares the runs and settings of both sides. By
///   itself, it stops if a run has begun on the source since the switch. On the source, new schedules are paused.
///
/// An attempt that a client completes looks like one that a worker has, but could not end after the switch. So the
/// command stops beforehand at an attempt that has lasted 30 s and has no timeout within 10 minutes. Name its type by
/// `--async-activity`, or give `--wait`.
///
/// If a worker returns after the first fence, its attempt is imported as started and reported. So is a child that it
/// cancels because the fence has ended the parent.
///
/// With `--force`:
/// - The command does not wait for workers, for activities or for workflow tasks. A started activity can still be
///   completed in the cluster, and otherwise times out. A started workflow task is repeated, with its local activities.
///   The command waits up to 70 s for an unanswered message. After that the cluster repeats a start of a child or a
///   cancel request. An unanswered signal keeps the sender's family held. It is sent again only after `--held release`,
///   and may then arrive twice.
/// - A running child whose worker has obeyed the fence's cancel request no longer stops the import. It is imported with
///   that request, and its family stays held.
/// - Runs that an import into another cluster has taken are left out.
/// - If the cluster refuses a run after its fence, that family stays held in the state that was saved before the fence,
///   and the others are released.
///
/// `--force` never terminates a run that the cluster has not saved.
///
/// A repetition brings new schedules, but none that you have deleted here. Without new runs it copies only these
/// schedules and their search attributes, and warns of other attributes that the cluster lacks. With new runs it copies
/// the settings again.
package struct Cutover {
    /// How long an import waits for the workers of the source to be switched.
    private static let switchTimeMax = Nanoseconds.seconds(86_400)
    private static let listedKey = "listed"

    private let sides: Sides
    private let settings: MovedSettings

    private var source: TemporalSource { sides.source }
    private var target: ImportTarget { sides.target }
    private var catalog: RunCatalog { sides.catalog }
    private var context: TransferContext { sides.context }
    private var options: CutoverOptions { sides.options }
    private var standing: MoveStanding { MoveStanding(of: target) }
    private var isUnfinished: Bool { standing.isUnfinished }
    private var isRepetition: Bool { target.record.phase == .done && isSameImport }
    private var isSameImport: Bool { target.record.source == source.name && target.record.query.isExactly(sides.query) }

    package init(source: TemporalSource, target: ImportTarget, context: TransferContext, options: CutoverOptions) throws
    {
        sides = try Sides(source: source, target: target, context: context, options: options)
        settings = MovedSettings(sides)
    }

    /// Reports what `run` would do, and changes nothing on either side.
    package func check() async throws -> ImportReport {
        try await open()
        try await list()
        _ = try await survey(checksEndedRuns: true)
        _ = try await AttemptWatch(sides: sides).ruleOutAsynchronous(waits: false)
        for (queue, poller) in try await WorkerWatch(sides: sides).polledQueues() {
            sides.report.warn(
                "worker '\(poller.identity)' has recently polled task queue '\(queue)': stop it for the move")
        }
        if isUnfinished { sides.report.warn("this import is unfinished. \(standing.advice)") }
        return try sides.result(
            .checked, running: "\(RunFilter.open) OR state = 'fenced'", ended: RunFilter.state(.ended))
    }

    package func run() async throws -> ImportReport {
        try await open()
        try requirePhaseIsDue()
        let onlyReleases = standing.step == .releasing || options.phase == .release
        do {
            if onlyReleases {
                if standing.step == .switched, options.questions != .none { try await askToRelease() }
                if isUnfinished { try await begin() }
                if standing.step == .switched { try await reviewSwitch() }
            } else if try await prepare() {
                try await copy()
                if options.phase == .copy { return try interim(.copied) }
                try await waitForSwitch()
                try await fence()
                if options.phase == .switch { return try interim(.switched) }
                if options.questions == .all {
                    try await askToRelease()
                    try await settings.copyAgain()
                    try await fence()
                }
            }
            if isUnfinished { try await release() }
        } catch is Sides.Stop {
            return try interim(.stopped)
        }
        try await sides.compare(copiesEnded: onlyReleases && isUnfinished)
        var result = try sides.result(.imported, running: RunFilter.moved)
        if isUnfinished {
            try await target.update(phase: .done)
            // The query may no longer select the runs that an earlier command has fenced.
            result.running = max(result.running, Int(target.record.releasedCount))
        }
        return result
    }

    private func interim(_ outcome: ImportReport.Outcome) throws -> ImportReport {
        if isUnfinished { sides.report.warn("The import is unfinished. \(standing.advice)") }
        var report = try sides.result(outcome, running: "0")
        report.held = try catalog.count("state IN ('saved', 'fenced', 'failed')")
        return report
    }

    // MARK: - Before any change

    /// Reads the journal and the settings.
    private func open() async throws {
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
        sides.queues.load(from: target)
        settings.isRepetition = isRepetition || isUnfinished && !target.record.closesNamespace
        try await settings.read()
        let version = try await source.serverVersion()
        if !version.isEmpty, version.split(separator: ".").map({ Int($0) ?? 0 }).lexicographicallyPrecedes([1, 32]) {
            sides.report.warn(
                "Temporal \(version) records no ids of signals: one that a client repeats across the move acts twice")
        }
    }

    private func requirePhaseIsDue() throws {
        guard let phase = options.phase else { return }
        let isDue =
            switch standing.step {
            case .releasing: phase == .release
            case .switched: phase != .copy
            case .switching: phase == .switch
            default: phase != .release || isRepetition
            }
        if !isDue { throw TransferFailure("the phase '\(phase.rawValue)' is not due. \(standing.advice)") }
    }

    private func list(onlyRecent: Bool = false) async throws {
        try await sides.listTarget(onlyRecent: onlyRecent)
        try await sides.listSource(onlyRecent: onlyRecent)
    }

    /// Returns whether the move can begin.
    private func survey(checksEndedRuns: Bool = false) async throws -> Bool {
        let (areSettingsFine, survey) = (try await settings.check(), Survey(sides, checksEndedRuns: checksEndedRuns))
        try await survey.run(with: settings.current.schedules)
        return areSettingsFine && survey.obstacleCount == 0
    }

    /// Checks, asks, and begins the import. Returns false if nothing is left to copy or to fence.
    private func prepare() async throws -> Bool {
        try await list()
        let isResuming = try catalog.count(RunFilter.paused) > 0
        if !isResuming { guard try await survey() else { throw Sides.Stop() } }
        if isRepetition, try catalog.count("\(RunFilter.open) OR state = 'ended'") == 0 {
            try await settings.keepOnlyNewSchedules()
            if settings.current.schedules.isEmpty { return false }
        }
        let expiry = max(0, context.environment.clock.wallMilliseconds - settings.current.retentionMilliseconds)
        let openTypes =
            standing.closed
            ? target.record.gate?.openTypes ?? []
            : try catalog.movedTypes(after: expiry * 1_000, trustsCopies: target.record.phase == .done)
        try preview(openTypes: openTypes)
        if options.questions == .first || options.questions == .all && !isUnfinished {
            try await context.requireConsent(options.questions == .all ? "to begin the copy" : "to continue")
        }
        if isRepetition {
            try await settings.copy()
        } else if !isUnfinished {
            try await settings.createNamespace()
            try await target.close(except: openTypes)
        }
        try await begin()
        guard target.record.phase == .copying else { return false }
        // The source's retention is running for these, so nothing that can stop or wait comes before them.
        try await RunningRuns(sides: sides).readFenced()
        // Once runs are paused, only a query justifies another survey, which finds the relatives that it does not select.
        if isResuming, !sides.query.isEmpty { guard try await survey() else { throw Sides.Stop() } }
        return true
    }

    private func preview(openTypes: [String]) throws {
        let (running, ended) = (try catalog.count(RunFilter.open), try catalog.count(RunFilter.state(.ended)))
        let (note, quiet) = (context.reporter.note, options.quietTime / .seconds(1))
        note(
            "To move from \(source.name): running runs \(running), ended runs \(ended), schedules \(settings.current.schedules.count)."
        )
        if !settings.isRepetition {
            let others = openTypes.isEmpty ? "" : ", except those of the types \(openTypes.joined(separator: ", "))"
            note("Until the release, namespace '\(target.namespace)' of the cluster starts no workflows\(others).")
        }
        note(
            "The switch terminates the running runs on the source\(quiet > 0 ? ", when no worker has polled for \(quiet) s" : ""). "
                + "They can continue in this cluster\(sides.report.pauseSeconds > 0 ? " about \(sides.report.pauseSeconds) s later" : "")."
        )
        note(ImportUndo.caveats)
        for warning in sides.report.warnings { context.reporter.warn(warning) }
    }

    private func begin() async throws {
        // Fetching a few late runs must not interrupt a namespace that has already moved.
        try await target.begin(
            source: source.name, query: sides.query, closesNamespace: !isRepetition,
            sourceRetentionMilliseconds: settings.current.retentionMilliseconds)
        // An earlier command may have stored more runs until this one shut it out.
        try await sides.readJournal()
    }

    private func ask(_ purpose: String) async throws {
        guard await context.reporter.confirms(purpose) else { throw Sides.Stop() }
    }

    // MARK: - Copy

    private func copy() async throws {
        guard try catalog.count(RunFilter.paused) == 0 else { return }
        context.reporter.note("Phase copy: the workflows keep running on the source.")
        let began = context.environment.clock.continuousNow
        try await settings.copy()
        try await EndedRuns(sides: sides).catchUp()
        if standing.step == .copying { try await target.update(notes: [MoveStanding.Step.copied.note]) }
        // Deadlines have come closer during a long copy, and a refusal is free only until the workers stop.
        let seconds = (context.environment.clock.continuousNow - began) / .seconds(1)
        guard options.phase != .copy, seconds > PauseTimeouts.marginSeconds / 2 else { return }
        try await settings.read()
        guard try await survey() else { throw Sides.Stop() }
    }

    // MARK: - Switch

    private func waitForSwitch() async throws {
        let (workers, attempts) = (WorkerWatch(sides: sides), AttemptWatch(sides: sides))
        if try catalog.count(RunFilter.paused) > 0 {
            if options.questions == .all {
                try await ask("to terminate the workflows that are still running on the source")
            }
            try await workers.wait(quietTime: 0)
        } else {
            guard try await attempts.ruleOutAsynchronous(waits: true) else { throw Sides.Stop() }
            context.reporter.note("Phase switch. Switch the clients and workers to the cluster now.")
            sides.switchMicroseconds = context.environment.clock.wallMilliseconds * 1_000
            sides.waitBegan = nil
            try await EndedRuns(sides: sides).keepUp { check in
                if options.questions == .all {
                    try await ask("when all are switched, to terminate the running workflows on the source")
                }
                try await workers.wait(quietTime: options.quietTime, atMost: Self.switchTimeMax, check: check)
            }
        }
        try await attempts.waitForAll()
        try await Survey(sides, checksEndedRuns: false).repeatIfStale()
        try await attempts.waitForAll()
        try await settings.copyAgain()
    }

    private func fence() async throws {
        try await sides.saveQueues()
        try await target.update(notes: [MoveStanding.Step.switching.note])
        try await settings.schedules.pause(on: source)
        try await RunningRuns(sides: sides).moveAll(draining: settings.current.schedules)
        try await sides.reportTimedOut()
        try await sides.saveQueues()
        let listed = ImportNote(key: Self.listedKey, value: Array("\(sides.listedMicroseconds)".utf8))
        try await target.update(notes: [MoveStanding.Step.switched.note, listed])
    }

    // MARK: - Release

    private func askToRelease() async throws {
        for problem in sides.report.problems { context.reporter.warn("\(problem.workflowID): \(problem.message)") }
        try await ask(
            "to release \(try catalog.count(RunFilter.state(.fenced))) workflows here, which cannot be undone"
        )
    }

    /// Looks for what has happened on the source since an earlier command has switched. The workflows pause, so it avoids whole lists.
    private func reviewSwitch() async throws {
        let listed = Int64(String(decoding: target.note(Self.listedKey) ?? [], as: UTF8.self)) ?? 0
        sides.listedMicroseconds = min(max(0, listed), .max / 1_000)
        try await list(onlyRecent: true)
        if try catalog.count(RunFilter.pending) > 0 {
            try await list()
            guard try await survey() else { throw Sides.Stop() }
            try await sides.each(RunFilter.open) {
                sides.add(.stillRunning, $0.name, "it started after the switch: repeat --phase switch")
            }
            if try catalog.count(RunFilter.open) > 0 { throw Sides.Stop() }
            try await EndedRuns(sides: sides).copyAll()
        }
        try await settings.copyAgain()
        try await settings.schedules.pause(on: source)
    }

    private func release() async throws {
        context.reporter.note("Phase release.")
        if target.record.phase == .copying {
            guard standing.step == .switched else { throw Sides.Stop() }
            try await ReleaseReview(sides: sides, schedules: settings.current.schedules).run()
            try await settings.complete()
        }
        try await target.release()
        for loss in try await settings.schedules.resume(from: source, reportsMissed: !options.allowsTimeouts) {
            sides.report.add(.setting, loss)
        }
        try await settings.compare()
    }
}
