import RaftoralBase
import RaftoralMessages
import RaftoralTemporalMessages

/// Copies the runs that have ended on the source by other means than this import's fence.
struct EndedRuns {
    let sides: Sides

    /// No family may be partly fenced: a child that the fence of its parent has terminated would be taken for ended.
    func copyAll() async throws {
        var (done, total) = (0, try sides.catalog.count(RunFilter.state(.ended)))
        while case let rows = try sides.catalog.nextEnded(), !rows.isEmpty {
            try await copy(try await read(rows))
            done += rows.count
            total = max(done, total)
            sides.context.reporter.progress("Copying ended runs", done: done, of: total)
        }
    }

    /// A saved run of the same workflow has to end in the cluster before `run` can follow it. Returns false if `run` follows a fence.
    func makeWay(for run: SourceRun) async throws -> Bool {
        if let held = try sides.catalog.held(workflowID: run.name.workflowID), held.state == .saved,
            let other = try await read([held]).first, other.closedMicroseconds < run.closedMicroseconds
        {
            let parentIsHeld = try sides.catalog.state(of: other.parent)?.isHeld == true
            if other.fenceID == sides.target.record.id || other.isTerminatedByParent && parentIsHeld { return false }
            try await copy([other])
        }
        return try !sides.hasReappeared(run.name, closedMicroseconds: run.closedMicroseconds)
    }

    func copy(_ runs: [SourceRun]) async throws {
        var chosen: [SourceRun] = []
        for run in runs {
            if run.isRunning {
                try refuse(run.name, "the source says that the run has ended, but its history has no end")
            } else if try sides.hasReappeared(run.name, closedMicroseconds: run.closedMicroseconds) {
                try sides.leaveReappeared(run.name)
            } else if try await sides.isFencedElsewhere(run) {
                let problem = "import \(run.fenceID ?? "") has taken \(run.name.text)"
                if try sides.catalog.state(of: run.name) == .saved {
                    try await sides.keepHeld(run.name, .fencedElsewhere, problem)
                } else {
                    try sides.catalog.set(run.name, .left)
                    sides.report.warn("\(problem), which is left out")
                }
            } else {
                try sides.include(run)
                chosen.append(run)
            }
        }
        for (run, result) in zip(
            chosen, try await sides.target.importRuns(chosen.map { $0.transferred(from: sides.source) }))
        {
            if result.outcome == .refused {
                try refuse(run.name, result.text)
                continue
            }
            if let lost = try await sides.lostMessage(of: run) { sides.add(.uncertain, run.name, lost) }
            try sides.catalog.set(run.name, result.outcome == .expired ? .expired : .copied)
        }
    }

    private func read(_ rows: [RunCatalog.Row]) async throws -> [SourceRun] {
        let runs = try await sides.context.map(rows, width: Sides.concurrentCountMax) { row -> SourceRun? in
            do {
                let history = try await sides.source.history(workflowID: row.name.workflowID, runID: row.name.runID)
                if let history { return SourceRun(row.name, history: history) }
                try await sides.noteVanished(row.name)
            } catch  where error.callCode == .outOfRange {
                try refuse(row.name, "\(error)")
            }
            return nil
        }
        return runs.compactMap { $0 }
    }

    private func refuse(_ name: ForeignName, _ problem: String) throws {
        guard try sides.catalog.state(of: name) != .saved else { throw sides.stop(.refused, name, problem) }
        sides.add(.refused, name, problem)
        try sides.catalog.set(name, .left)
    }
}
