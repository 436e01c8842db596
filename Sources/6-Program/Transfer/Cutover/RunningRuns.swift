import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Moves families until nothing selected runs on the source.
struct RunningRuns {
    /// The passes over one family in a row. It needs two if nothing intervenes.
    private static let passCount = 4

    let sides: Sides

    /// A paused schedule takes the fence for the end of its run. It then drops its waiting times, but starts its next waiting
    /// trigger or backfill. That run has to move, too.
    func moveAll(draining schedules: [SourceSchedule]) async throws {
        try await moveAll()
        let began = sides.context.environment.clock.now
        var ids = schedules.map(\.id)
        while !ids.isEmpty {
            ids = try await sides.context.map(ids) { try await isDraining($0) ? $0 : nil }.compactMap { $0 }
            if try sides.catalog.count(RunFilter.pending) > 0 { try await moveAll() }
            sides.waitBegan = began
            if let id = ids.first { try await sides.wait("schedule '\(id)' to start or drop its waiting actions.") }
        }
    }

    private func isDraining(_ id: String) async throws -> Bool {
        guard let schedule = try await SourceSchedule.read(id, on: sides.source), schedule.state.paused else {
            return false
        }
        let running = schedule.info.runningWorkflows.filter { !$0.runID.isEmpty }
        try sides.catalog.mention(running)
        // Actions that wait for a run which stays on the source keep waiting.
        return try schedule.info.bufferSize > 0 && !running.contains { try sides.catalog.state(of: $0) == .left }
    }

    private func moveAll() async throws {
        let pending = RunFilter.pending
        var moveCount = 0
        sides.waitBegan = nil
        while true {
            // Known runs move first, because a list follows them anyway.
            let lags = try sides.catalog.count(pending) > 0 ? false : try await sides.listSource(onlyRecent: true)
            if try sides.catalog.count(pending) == 0 {
                // A list that has the fences also has the starts before them.
                guard lags else { break }
                try await sides.wait("the source's list to catch up.")
                continue
            }
            moveCount += 1
            if moveCount > 2 { try await sides.wait("clients to stop starting workflows on the source.") }
            while try sides.catalog.count(pending) > 0 {
                try await sides.each(RunFilter.state(.mentioned)) { try await sides.describe($0.name) }
                if try sides.catalog.count(RunFilter.open) > 0 {
                    try await moveFamilies()
                } else {
                    try await EndedRuns(sides: sides).copyAll()
                }
            }
        }
    }

    /// Stores the read after the fence of each run that an earlier command has terminated. It neither waits nor terminates.
    func readFenced() async throws {
        let saved = RunFilter.state(.saved)
        var (countBefore, isStopped) = (Int.max, false)
        // The children of a head that has vanished are heads in the next round.
        while case let count = try sides.catalog.count(saved), count < countBefore {
            countBefore = count
            try await sides.each("\(saved) AND \(RunFilter.familyHead)", "Reading fenced runs") { row in
                let read = try await SourceRun.read(row.name, from: sides.source)
                guard try sides.catalog.state(of: row.name) == .saved else { return }
                guard let head = read else { return try await sides.noteVanished(row.name) }
                guard !head.isRunning else { return }
                do {
                    _ = try await FamilyMove(sides, head: head).run(fences: false)
                } catch is Sides.Stop {
                    isStopped = true
                }
            }
            if isStopped { throw Sides.Stop() }
        }
    }

    private func moveFamilies() async throws {
        guard try sides.catalog.count(RunFilter.familyHead) > 0 else {
            throw TransferFailure(
                "the source names runs as their own ancestors: leave them out with --query, after --undo")
        }
        var (work, waitingCount) = ("", 0)
        sides.hasSeenWorker = false
        try await sides.each(RunFilter.familyHead, "Moving running workflows") { row in
            guard !sides.hasSeenWorker || sides.isForced else { return }
            var (taskCount, awaited): (Int?, String) = (nil, "the source to terminate \(row.name.text)")
            passes: for _ in 0..<Self.passCount {
                let read = try await SourceRun.read(row.name, from: sides.source)
                // A family whose head the list did not name may have taken the run meanwhile.
                guard try sides.catalog.state(of: row.name)?.isOpen == true else { return }
                guard let head = read else { return try await sides.noteVanished(row.name) }
                if let taskCount, taskCount != head.completedTaskCount { sides.hasSeenWorker = true }
                taskCount = head.completedTaskCount
                switch try await FamilyMove(sides, head: head).run() {
                case .settled: return
                case .needsAnotherPass: continue
                case .waits(let text):
                    awaited = text
                    break passes
                }
            }
            (work, waitingCount) = (awaited, waitingCount + 1)
        }
        if waitingCount > 0 { try await sides.wait(forWork: work, of: waitingCount) }
        if sides.hasSeenWorker || waitingCount > 0 { try await WorkerWatch(sides: sides).wait(quietTime: 0) }
    }
}
