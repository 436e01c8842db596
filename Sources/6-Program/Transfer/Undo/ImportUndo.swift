import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// `raftoral import --undo`: resumes the fenced runs and the schedules on the source, and then deletes their copies.
/// It can be killed and repeated at any moment, because the source itself shows which runs continue there.
///
/// By what a fenced run had, this is what the source does and what repeats:
/// - a waiting workflow task: it is reset to the fence. Open activities begin with attempt 1.
/// - no waiting workflow task: it is reset to its last one. That task repeats: its timers start again, and its local
///   activities run again.
/// - a failing workflow task: it is reset to the first failure. Activities completed since then repeat. The report
///   names such a run.
/// - not begun, because of a delay, a retry or cron: it is started again. Its attempts count from 1. For a child, the
///   run before it is reset instead. A cron child before its first time has no such run, and stays held here.
///
/// Pauses are restored, and an activity whose last attempt was under way is paused, too. If the new run has yet to
/// schedule that activity, the whole workflow is paused. The report names such runs, and those that the source refuses
/// to pause.
///
/// Schedules resume without catching up on the pause, and their overlap policy does not see the new runs. Then the held
/// runs and the paused copies of the source's schedules are deleted here. Ended runs and the other settings stay.
/// Undoing an import of files deletes schedules only if it is a move.
///
/// A run stays held here, with its children, if the source refuses the reset, has deleted the run, or has another run
/// with its workflow id.
package final class ImportUndo {
    package static let caveats =
        "Until the runs are released here, --undo resumes them on the source by resets. A reset gives a run a new run id, "
        + "and may repeat an attempt of an activity, even its only one. It may repeat the last workflow task, whose timers "
        + "then start again. A parent still gets the results of its open children, but Temporal refuses its signals and "
        + "cancellations to them, and ignores its close policies."

    private let source: TemporalSource?
    private let target: ImportTarget
    private let context: TransferContext
    private var report = ImportReport(outcome: .undone)
    /// The runs that the source cannot resume. Their copies stay.
    private var keptRunIDs: Set<String> = []
    private var doneCount = 0
    private var tookOverAt: Nanoseconds = 0

    /// An import of files has no source.
    package init(source: TemporalSource?, target: ImportTarget, context: TransferContext) {
        (self.source, self.target, self.context) = (source, target, context)
    }

    package func run(checksOnly: Bool, asks: Bool, allowsOverlap: Bool) async throws -> ImportReport {
        guard let record = try await target.read() else {
            throw TransferFailure("namespace '\(target.namespace)' has no import to undo: check --namespace")
        }
        (report.namespace, report.source) = (target.namespace, record.source)
        guard ![.releasing, .released, .done].contains(record.phase) else {
            throw TransferFailure("the import cannot be undone: its runs are released, and may have continued here")
        }
        // Only an import from a server has a retention. Without that server, the only copies of its runs would be deleted.
        guard source.map({ $0.name == record.source }) ?? (record.sourceRetentionMilliseconds == 0) else {
            throw TransferFailure("the import is from \(record.source): name that by --from and --from-namespace")
        }
        var preview = ImportReport(outcome: .checked)
        if let source, record.phase == .copying || record.phase == .undoing {
            preview = try await self.preview(on: source, allowsOverlap: allowsOverlap || record.phase == .undoing)
        }
        if checksOnly { return preview }
        guard preview.problemCount == 0 else {
            preview.outcome = .stopped
            return preview
        }
        if source != nil { context.reporter.note(Self.caveats) }
        for warning in preview.warnings { context.reporter.warn(warning) }
        if asks { try await context.requireConsent("to undo the import into namespace '\(target.namespace)'") }
        if record.phase == .copying || record.phase == .undoing {
            // The decision is final, so a source that does not answer must show before it.
            if let source { try await source.call(Temporal.DescribeNamespaceRequest(namespace: source.namespace)) }
            try await target.begin(
                source: record.source, query: record.query, closesNamespace: record.closesNamespace,
                sourceRetentionMilliseconds: record.sourceRetentionMilliseconds)
            tookOverAt = context.environment.clock.now
            source?.requireAuthority = { [target] in try await target.update() }
            try await target.update(phase: .undoing)
            if record.closesNamespace { try await target.close() }
            if let source { try await resumeRuns(on: source) } else { try await discardOverdueRuns() }
            // The schedules of a plain copy wait for good, and look like those of earlier imports.
            if source != nil || record.closesNamespace { try await resumeSchedules() }
            // A reset of the earlier undo must not meet the next move.
            if source != nil, record.phase == .undoing { await outlastEarlierCommand() }
        } else if let source {
            try await LateFences(source: source, target: target, context: context).resume(&report)
        }
        try await target.discard()
        try await target.heldRuns(stage: .failed) { page in
            report.held += page.count
            for run in page { report.add(.held, workflowID: run.workflowID, runID: run.runID, run.problem) }
        }
        if MoveStanding(of: target).closed { report.warn(MoveStanding(of: target).advice) }
        if record.endedCount > 0 { report.warn("the copies of ended runs stay here until the retention deletes them") }
        return report
    }

    /// A command checks its epoch at most 3 s before it changes the source.
    private func outlastEarlierCommand() async {
        let (now, end) = (context.environment.clock.now, tookOverAt + TemporalSource.changeTimeMax + .seconds(4))
        guard now < end else { return }
        context.reporter.note("Waiting \((end - now) / .seconds(1)) s for the last calls of the interrupted command.")
        await context.pause(end - now)
    }

    // MARK: - Runs

    /// Names what the resets would repeat or lose.
    private func preview(on source: TemporalSource, allowsOverlap: Bool) async throws -> ImportReport {
        var actions = FencedActions(scheduleIDs: try await SourceSchedule.ids(on: target))
        var preview = ImportReport(outcome: .checked)
        try await target.heldRuns { page in
            try await context.each(page.filter(isLeft)) { [self] held in
                let run = try await FencedRun(held, on: source)
                guard run.importID != nil || run.isEndedByParent else { return }
                let original = try await run.original()
                actions.add(original.info)
                for risk in run.risks(original) { preview.warn("workflow '\(held.workflowID)': \(risk)") }
                preview.running += 1
                context.reporter.progress("Checking fenced runs", done: preview.running, of: nil)
            }
        }
        for (run, cause) in actions.startedByFences where !allowsOverlap {
            preview.add(
                .uncertain, workflowID: run.workflowID, runID: run.runID,
                "\(cause). An undo would run both at the same time: finish the import, or give --allow-waiting-actions")
        }
        return preview
    }

    /// The old cluster still has their originals. Those of an earlier import refuse the mark, and stay.
    private func discardOverdueRuns() async throws {
        let runs = try await OverdueRuns.held(on: target)
        try await target.mark(runs.map { HeldRun(workflowID: $0.workflowID, runID: $0.runID, stage: .undone) })
    }

    private func isLeft(_ run: HeldRun) -> Bool {
        [.saved, .fenced, .failed].contains(run.stage) && !keptRunIDs.contains(run.runID)
    }

    /// Each pass takes one generation: a child that ended before its parent runs again would never be reported to it.
    private func resumeRuns(on source: TemporalSource) async throws {
        let saved = try await target.call(ListHeldRunsRequest(namespace: target.namespace, stage: .saved))
        let (switching, hasSaved) = (
            MoveStanding.Step.switching.note, !saved.runs.isEmpty || !saved.nextPageToken.isEmpty
        )
        // Commands of release 0.4 write no step.
        if target.note(switching.key).map({ $0 == switching.value }) ?? hasSaved {
            await outlastEarlierCommand()
            try await target.update(notes: [MoveStanding.Step.undoing.note])
        }
        var (hasWaiting, isStuck) = (true, false)
        while hasWaiting {
            let countBefore = doneCount
            hasWaiting = false
            try await target.heldRuns { page in
                let families = Dictionary(grouping: page.filter(isLeft)) {
                    UTF8Key($0.parentWorkflowID.isEmpty ? $0.runID : $0.parentWorkflowID)
                }
                try await context.each(Array(families.values)) { [self, isStuck] siblings in
                    let parent = try await heldParent(of: siblings[0])
                    if let parent, isLeft(parent), !isStuck {
                        hasWaiting = true
                        return
                    }
                    let parentRunID = try await fencedRunID(parent, on: source)
                    try await context.each(siblings, width: 4) {
                        try await self.resume($0, fencedParent: parentRunID, on: source)
                    }
                }
            }
            // Workflow ids that are used again can form a circle.
            isStuck = doneCount == countBefore
        }
    }

    /// It goes by the workflow id, because a child still names the old run of a parent that was reset.
    private func heldParent(of run: HeldRun) async throws -> HeldRun? {
        guard !run.parentWorkflowID.isEmpty else { return nil }
        var parent: HeldRun?
        try await target.heldRuns(workflowID: run.parentWorkflowID) { parent = $0.last }
        return parent
    }

    /// Returns the id of the run if the fence has ended it, directly or by the close policies of its ancestors.
    private func fencedRunID(_ run: HeldRun?, on source: TemporalSource) async throws -> String? {
        var (next, seen): (HeldRun?, Set<String>) = (run, [])
        while let held = next, seen.insert(held.runID).inserted {
            let original = try await FencedRun(held, on: source)
            if original.importID == target.record.id { return run?.runID }
            // Nothing shows how a deleted run has ended. Its copy stays, and needs its children.
            if original.events.isEmpty, keptRunIDs.contains(held.runID) { return run?.runID }
            next = original.isEndedByParent ? try await heldParent(of: held) : nil
        }
        return nil
    }

    private func resume(_ held: HeldRun, fencedParent: String?, on source: TemporalSource) async throws {
        var run = try await FencedRun(held, on: source)
        let isTerminated = run.importID == target.record.id || fencedParent != nil && run.isEndedByParent
        let isCancelled = fencedParent.map { run.dropCancelRequest(of: $0) } ?? false
        var problem: String?
        if run.events.isEmpty {
            problem = "the source has deleted it"
        } else if isTerminated, let fencedParent, keptRunIDs.contains(fencedParent) {
            problem = "its parent stays here"
        } else if isTerminated || isCancelled {
            problem = try await run.resume(context) {
                report.add(.uncertain, workflowID: held.workflowID, runID: held.runID, $0)
            }
            if problem == nil { report.running += 1 }
            // The copy of a run that is still live on the source must not stay.
            if !isTerminated, let reason = problem.take() {
                report.add(
                    .uncertain, workflowID: held.workflowID, runID: held.runID,
                    "terminating its parent cancelled it on the source, and it cannot be reset: \(reason)")
            }
        } else if held.stage != .saved, run.importID != nil || run.isEndedByParent {
            problem = "another import has fenced it"
        }
        if let fencedParent, !keptRunIDs.contains(fencedParent) {
            report.warn("workflow '\(held.parentWorkflowID)' is reset, so it cannot signal or cancel its open children")
        }
        var marked = held
        (marked.stage, marked.problem) = (.undone, "")
        if let problem {
            keptRunIDs.insert(held.runID)
            marked.stage = .failed
            marked.problem = "it cannot continue on the source: \(problem). Use --held release or --held delete"
        }
        // A copy of an earlier import takes no mark, and stays as it is.
        if try await target.mark([marked]).first?.outcome == .refused { keptRunIDs.insert(held.runID) }
        doneCount += 1
        context.reporter.progress("Resuming runs on the source", done: doneCount, of: Int(target.record.heldCount))
    }

    // MARK: - Schedules

    /// An import pauses an original only while it has a copy, so the copies say what is left to do.
    private func resumeSchedules() async throws {
        try await context.each(SourceSchedule.ids(on: target), showing: "Resuming schedules") { [self] id in
            guard let copy = try await SourceSchedule.read(id, on: target) else { return }
            if let source, !copy.isCopy(of: target.record), try await SourceSchedule.read(id, on: source) == nil {
                return
            }
            if let source, try await SourceSchedule.resume(id, by: target.record.id, on: source, context) {
                report.schedules += 1
                report.warn(
                    "schedules have skipped the times of their pause: run them with 'temporal schedule backfill'")
                if !copy.state.paused {
                    report.add(
                        .setting, "schedule '\(id)' was changed here, and is active on both sides: delete it here")
                }
            }
            guard copy.isWaiting else { return }
            try await target.call(
                Temporal.DeleteScheduleRequest(namespace: target.namespace, scheduleID: id), tolerating: [.notFound])
        }
    }
}
