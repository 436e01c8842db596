import RaftoralBase
import RaftoralTemporalMessages

/// Moves families until nothing selected runs on the source.
struct RunningRuns {
    /// The passes over one family in a row. It needs two if nothing intervenes.
    private static let passCount = 4
    /// How often an import lists again because the source's list still shows fenced runs as running.

    let sides: Sides

    func moveAll() async throws {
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

    /// It asks for each workflow id, because a list may not show the new run yet, and the query may not select it.
    func holdReappeared() async throws {
        try await sides.each(RunFilter.state(.fenced), "Looking for workflow ids that have reappeared") { row in
            guard let newest = try await sides.describe(row.name.newest)?.info.name, newest != row.name else { return }
            try sides.leaveReappeared(newest)
            try await sides.keepHeld(row.name, .held, "the source has a newer run of this workflow, \(newest.runID)")
        }
        while try sides.catalog.count(RunFilter.besideFailed) > 0 {
            try await sides.each(RunFilter.besideFailed) { row in
                try await sides.keepHeld(row.name, .held, "its parent or one of its children stays held")
            }
        }
    }
}
