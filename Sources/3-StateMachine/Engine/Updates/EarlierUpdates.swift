import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages

// A caller whose call is interrupted sends its update again, by workflow id. The run that has accepted it may have ended by then. So
// each run passes its recent updates to the next run of that id. As with Temporal, an id that the caller has chosen is free for the
// next run once the caller has its answer, which `ForgetUpdate` reports.
extension UpdatePart {
    /// How long the later runs of a workflow recognize an update, after it was last sent or has completed.
    package static let rememberedUpdateMillisecondsMax: Int64 = 600_000
    /// Updates of earlier runs that a run recognizes. The oldest is dropped first.
    static let earlierUpdateCountMax = 2_000

    /// Older updates of earlier runs that a run keeps, because a wrong clock or an outage may have aged them.
    static let agedUpdateCountMax = 64

    func expectRepetition(at index: Int, _ change: borrowing Change) {
        if change.rules.remembersUpdates { run.state.updates[index].askedMilliseconds = change.now }
    }

    package func expectsRepetition(of updateID: String, _ rules: Rules) -> Bool {
        updateIndex(of: updateID, rules).map { all[$0].askedMilliseconds > 0 } ?? false
    }

    /// Returns nil unless this run or an earlier one has accepted the update and has ended, and its caller may not know that.
    func endedRun(thatTook updateID: String, ofAnyAge: Bool, _ change: borrowing Change) -> ExecutionResult? {
        guard !run.isRunning || !run.state.earlierUpdates.isEmpty else { return nil }
        let now = ofAnyAge ? 0 : change.now
        if let index = updateIndex(of: updateID, change.rules) {
            return !run.isRunning && remembered(all[index])?.isRecent(at: now) == true ? .updating(run.id.index) : nil
        }
        let fingerprint = Self.fingerprint(of: updateID)
        guard let earlier = run.state.earlierUpdates.last(where: { $0.fingerprint == fingerprint }),
            earlier.isRecent(at: now)
        else { return nil }
        reached("a repeated update finds the earlier run that has taken it")
        return earlier.runID.isEmpty ? .updating(earlier.run) : .updatedBeforeImport(runID: earlier.runID)
    }

    func pass(toNextRun next: inout ExecutionState, _ change: borrowing Change) {
        let known = run.state.earlierUpdates + all.compactMap(remembered)
        let recent =
            known.dropLast(Self.agedUpdateCountMax).filter { [now = change.now] in $0.isRecent(at: now) }
            + known.suffix(Self.agedUpdateCountMax)
        next.earlierUpdates = recent.suffix(Self.earlierUpdateCountMax)
    }

    /// The run of a reset stands for the runs that it replaces. It has their updates, or the operator has excluded them.
    func takeCallers(of replaced: [Execution]) {
        let (indexes, runIDs) = (Set(replaced.map(\.id.index)), Set(replaced.map(\.state.runID)))
        let times = Dictionary(
            run.state.earlierUpdates.map { ($0.fingerprint, $0.askedMilliseconds) }, uniquingKeysWith: max)
        let own = all.map { Self.fingerprint(of: $0.updateID) }
        for (index, fingerprint) in own.enumerated() {
            if let time = times[fingerprint] { run.state.updates[index].askedMilliseconds = time }
        }
        let known = Set(own)
        run.state.earlierUpdates.removeAll {
            ($0.runID.isEmpty ? indexes.contains($0.run) : runIDs.contains($0.runID)) || known.contains($0.fingerprint)
        }
    }

    /// A held run refuses retries, so the time for them begins again at its release.
    func expectRepetitions(afterHoldSince held: Int64, _ change: borrowing Change) {
        guard change.rules.expectsRetriesAfterHolds, held > 0 else { return }
        for (index, update) in all.enumerated() where update.askedMilliseconds > 0 {
            if Self.isRecent(update.askedMilliseconds, at: held) { expectRepetition(at: index, change) }
        }
        for (index, earlier) in run.state.earlierUpdates.enumerated() where earlier.isRecent(at: held) {
            run.state.earlierUpdates[index].askedMilliseconds = change.now
        }
    }

    var earlierTakers: [LogIndex] { run.state.earlierUpdates.filter(\.runID.isEmpty).map(\.run) }

    func pass(toExport export: inout Export) {
        export.state.updates = all.filter { $0.askedMilliseconds > 0 }.map {
            RecentUpdate(fingerprint: Self.fingerprint(of: $0.updateID), askedMilliseconds: $0.askedMilliseconds)
        }
        export.state.earlierUpdates = run.state.earlierUpdates.map { [runIDs = export.runIDs] in
            RecentUpdate(
                fingerprint: $0.fingerprint, askedMilliseconds: $0.askedMilliseconds,
                runUUID: runIDs[$0.run] ?? $0.runID)
        }
    }

    /// An update that was recent when the source's hold began is recent at its arrival. The source's clock may be ahead.
    func restore(_ unrecorded: UnrecordedState, at now: Int64) {
        func time(of update: RecentUpdate) -> Int64 {
            let (asked, held) = (max(0, update.askedMilliseconds), unrecorded.heldMilliseconds)
            return held > 0 && Self.isRecent(asked, at: held) ? now : min(now, asked)
        }
        run.state.earlierUpdates = unrecorded.earlierUpdates.map {
            EarlierUpdate(fingerprint: $0.fingerprint, askedMilliseconds: time(of: $0), runID: $0.runUUID)
        }
        let times = Dictionary(unrecorded.updates.map { ($0.fingerprint, time(of: $0)) }, uniquingKeysWith: max)
        for index in all.indices {
            let time = times[Self.fingerprint(of: all[index].updateID)]
            run.state.updates[index].askedMilliseconds = time ?? 0
        }
    }

    fileprivate static func isRecent(_ askedMilliseconds: Int64, at now: Int64) -> Bool {
        now < askedMilliseconds.saturatingSum(rememberedUpdateMillisecondsMax)
    }

    fileprivate func forget(_ updateID: String, takenBy taker: LogIndex, _ rules: Rules) {
        if taker == run.id.index, let index = updateIndex(of: updateID, rules) {
            run.state.updates[index].askedMilliseconds = 0
        }
        let fingerprint = Self.fingerprint(of: updateID)
        run.state.earlierUpdates.removeAll { ($0.run == taker || !$0.runID.isEmpty) && $0.fingerprint == fingerprint }
    }

    private func remembered(_ update: WorkflowUpdate) -> EarlierUpdate? {
        guard update.acceptedEventID > 0, update.askedMilliseconds > 0 else { return nil }
        return EarlierUpdate(
            fingerprint: Self.fingerprint(of: update.updateID), run: run.id.index,
            askedMilliseconds: update.askedMilliseconds)
    }

    private static func fingerprint(of updateID: String) -> UInt64 {
        var hash = StableHash()
        hash.add(updateID)
        return hash.mixed
    }
}

extension EarlierUpdate {
    fileprivate func isRecent(at now: Int64) -> Bool { UpdatePart.isRecent(askedMilliseconds, at: now) }
}

extension ExecutionCommand.ForgetUpdate: EngineCommand {
    static var requiredLevel: UInt32 { Version.guaranteesLevel }
    var runTarget: Target { .workflow(id: workflowID, runID: "") }
    var traits: CommandTraits { .passesHolds }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard let newest = engine.lookUp(workflowID: workflowID) else { return .done }
        engine.update(newest, &change) { $0.updates.forget(updateID, takenBy: run, $1.rules) }
        return .done
    }
}
