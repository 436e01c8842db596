import RaftoralBase
import RaftoralMessages
import RaftoralTemporalMessages

/// Copies the runs that have ended on the source by other means than this import's fence.
struct EndedRuns {
    /// An ended run keeps the id of its start request if it began at most this long before an import reads it.
    static let requestIDMicroseconds: Int64 = 3_600_000_000
    /// The rounds in which an import tries to catch up with the runs that end on its source.
    static let catchUpRoundCountMax = 30

    let sides: Sides

    private var nowMicroseconds: Int64 { sides.context.environment.clock.wallMilliseconds * 1_000 }

    /// Copies until few runs end during one round.
    func catchUp() async throws {
        var (leastCount, setbackCount) = (Int.max, 0)
        for _ in 0..<Self.catchUpRoundCountMax where setbackCount < 3 {
            try await copyAll()
            let count = try await list()
            if count <= max(Sides.concurrentCountMax, sides.source.callsPerSecond) { return try await copyAll() }
            if count < leastCount { leastCount = count } else { setbackCount += 1 }
        }
        throw sides.stop(
            .timeout, ForeignName(), "runs end on the source faster than they are copied: raise --from-rate")
    }

    /// Copies the runs that end while `work` lasts. Its argument throws once the copy has failed.
    func keepUp(during work: @escaping (_ check: () throws -> Void) async throws -> Void) async throws {
        let clock = sides.context.environment.clock
        var (isOver, outcome, dueAt) = (false, Result<Void, any Error>.success(()), clock.now + .seconds(2))
        try await sides.context.each([true, false]) { works in
            if works {
                defer { isOver = true }
                return try await work { try outcome.get() }
            }
            do {
                while !isOver {
                    await sides.context.pause(.milliseconds(50))
                    guard case let began = clock.now, began >= dueAt, !isOver else { continue }
                    _ = try await list()
                    // Lists are expensive for the source.
                    dueAt = clock.now + max(.seconds(2), 2 * (clock.now - began))
                    try await copyAll()
                }
            } catch {
                outcome = .failure(error)
                sides.context.reporter.warn("the copy has failed, so do not switch now: \(error)")
                throw error
            }
        }
    }

    /// Returns how many runs are left to copy.
    private func list() async throws -> Int {
        try await sides.listSource(onlyRecent: true)
        try await sides.each(RunFilter.state(.mentioned)) { try await sides.describe($0.name) }
        return try sides.catalog.count(RunFilter.state(.ended))
    }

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
        try await sides.saveQueues()
        for (run, result) in zip(
            chosen, try await sides.target.importRuns(chosen.map { $0.transferred(from: sides.source) }))
        {
            if result.outcome == .refused {
                try refuse(run.name, result.text)
                continue
            }
            if let lost = try await sides.lostMessage(of: run) { sides.add(.uncertain, run.name, lost) }
            if result.outcome == .expired,
                (nowMicroseconds - run.closedMicroseconds) / 1_000 < sides.target.record.sourceRetentionMilliseconds
                    - 600_000
            {
                sides.add(
                    .missing, run.name,
                    "it is older than an earlier retention of the namespace here: import it into a new namespace")
            }
            try sides.catalog.set(run.name, result.outcome == .expired ? .expired : .copied)
        }
    }

    private func read(_ rows: [RunCatalog.Row]) async throws -> [SourceRun] {
        let runs = try await sides.context.map(rows, width: Sides.concurrentCountMax) { row -> SourceRun? in
            do {
                let history = try await sides.source.history(workflowID: row.name.workflowID, runID: row.name.runID)
                if let history { return try await withRequestID(SourceRun(row.name, history: history)) }
                try await sides.noteVanished(row.name)
            } catch  where error.callCode == .outOfRange {
                try refuse(row.name, "\(error)")
            }
            return nil
        }
        return runs.compactMap { $0 }
    }

    /// A client may still repeat its start, whose id only the description has.
    private func withRequestID(_ run: SourceRun) async throws -> SourceRun {
        guard run.parent == nil, run.start.continuedExecutionRunID.isEmpty,
            nowMicroseconds - run.startedMicroseconds < Self.requestIDMicroseconds
        else { return run }
        var described = run
        described.descriptionBytes =
            try await sides.source.describe(workflowID: run.name.workflowID, runID: run.name.runID)?.bytes ?? []
        return described
    }

    private func refuse(_ name: ForeignName, _ problem: String) throws {
        guard try sides.catalog.state(of: name) != .saved else { throw sides.stop(.refused, name, problem) }
        sides.add(.refused, name, problem)
        try sides.catalog.set(name, .left)
    }
}
