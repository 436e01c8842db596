extension SimulationOutcome {
    /// One line: the verdict, the hash of the course of events, and what happened.
    public var line: String {
        let verdict = isPassed ? "passed" : "FAILED"
        let s = statistics
        if let examined {
            return
                "seed \(seed) \(verdict) trace \(String(traceHash, radix: 16)) virtual \(virtualTime / 1_000_000) ms "
                + "actions \(examined.plan.steps.count) calls \(s.calls) runs \(s.executionsStarted) "
                + "entries \(s.entries) leaders \(s.leaders) faults \(s.faults) splits \(s.splits)" + ownerRemark
        }
        return "seed \(seed) \(verdict) trace \(String(traceHash, radix: 16)) steps \(stepCount) "
            + "virtual \(virtualTime / 1_000_000) ms workflows \(s.workflowsEnded)/\(s.workflowsStarted) variables "
            + "\(s.variableOperations) (\(s.unknownOutcomes) unknown) sdk "
            + "\(s.executionsEnded)/\(s.executionsStarted) signals \(s.signals) workers \(s.workerLives) "
            + "scenarios \(s.scenarios) (\(s.calmScenarios) calm) entries \(s.entries) leaders \(s.leaders) "
            + "snapshots \(s.installedSnapshots) faults \(s.faults) lives \(s.lives) "
            + "flipped \(s.flippedBytes) replaced \(s.replacedMachines) repaired \(s.repairedMachines) copies \(s.refusedCopies)"
            + " backups \(s.backups) restores \(s.restores) recoveries \(s.recoveries) full \(s.fullDisks)"
            + remarks
    }

    private var ownerRemark: String {
        statistics.ownerCounts.isEmpty ? "" : " owners: " + OwnerEvent.text(of: statistics.ownerCounts)
    }

    private var remarks: String {
        let s = statistics
        var text = s.failover.map { " failover \($0)" } ?? ""
        if s.addedGroups + s.splits + s.abortedSplits > 0 {
            text += " added \(s.addedGroups) splits \(s.splits) aborts \(s.abortedSplits) (\(s.thawedSplits) frozen)"
        }
        if s.movesOfAll > 0 { text += " all moved \(s.movesOfAll)" }
        if s.halvings > 0 { text += " halvings \(s.halvings) families \(s.families) crossings \(s.crossings)" }
        if s.archivedObjects > 0 {
            text += " archived \(s.archivedObjects) gaps \(s.gaps) pruned \(s.prunedObjects) extracts \(s.extracts)"
        }
        return text + ownerRemark + (s.undecidedHistories > 0 ? " undecided" : "")
    }

    /// What is to be known of a failed run: the rule, its faults but for those in `leftOut`, the last events of each machine.
    public func report(leftOut: Set<Int> = []) -> String {
        var lines = ["", violation.map { "seed \(seed) failed: \($0)" } ?? "what has happened:"]
        lines.append(examined == nil ? "  faults, by their time after the first:" : "  the plan, for --plan:")
        lines += examined?.plan.description.split(separator: "\n").map { "    " + $0 } ?? []
        for (index, fault) in schedule.enumerated() where !leftOut.contains(index) { lines.append("    \(fault)") }
        for tail in tails {
            lines.append("  last events of \(tail.host):")
            lines += tail.lines.map { "    " + $0 }
        }
        if examined?.plan.steps.count ?? 0 > 25 {
            lines.append("  to shorten this plan, repeat seed \(seed) with --minimise")
        }
        return lines.joined(separator: "\n")
    }
}

/// Runs one seed after the other, and returns the outcomes of those that failed.
///
/// `configure` gets the options of each seed before it runs: register workflows there, and make the stand-ins of the
/// outside world that they talk to anew for each seed. `report` gets a line for each seed, and all that is to be known
/// of those that fail. A broken invariant of the program itself ends the process.
public func simulate(
    seeds: some Sequence<UInt64>, report: (String) -> Void = { print($0) },
    _ configure: (inout SimulationOptions) -> Void
) -> [SimulationOutcome] {
    var failed: [SimulationOutcome] = []
    for seed in seeds {
        var options = SimulationOptions(seed: seed)
        configure(&options)
        let outcome = simulate(options)
        report(outcome.line)
        if outcome.isPassed { continue }
        report(outcome.report())
        failed.append(outcome)
    }
    return failed
}
