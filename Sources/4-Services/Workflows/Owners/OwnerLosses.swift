import RaftoralBase
import RaftoralModel
import RaftoralRuntime

/// How many owners each run has lost since it last got on, as this node saw it. Not part of the replicated state: who
/// has not seen it moves runs earlier, which is harmless.
struct OwnerLosses {
    private struct Losses {
        var count = 0
        /// Since the last one it was not reported that the run stays where it is.
        var isNew = true
    }

    /// Runs that continue are taken out.
    private var byRun: [RunID: Losses] = [:]

    var count: Int { byRun.count }

    mutating func record(_ effect: Effect, _ runs: (any FunctionRuns)?, _ hosts: CodeHosts? = nil) {
        switch effect {
        case .ownerChanged(let run, let former, let incarnation):
            // A node that claims its own run for its present life has not lost it to another.
            guard former.isNode, let moved = runs?.run(run), moved.owner != former else { return }
            // Nor has one that never executed it.
            guard incarnation != 0, hosts?.has(moved.type, version: moved.version, on: former) != false else { return }
            byRun[run, default: Losses()].count += 1
            byRun[run]?.isNew = true
        // A step that gets a slot has not got on yet.
        case .completed(let run, let position) where !byRun.isEmpty && runs?.run(run)?.openSteps[position]?.slot != nil:
            break
        case .checkpointRecorded(let run, _), .waiting(let run), .completed(let run, _), .ended(let run),
            .cancelRequested(let run),
            .forgotten(let run), .stalled(let run):
            if !byRun.isEmpty { byRun[run] = nil }
        case .execute, .changed: break
        }
    }

    func count(of run: RunID) -> Int { byRun[run]?.count ?? 0 }

    /// True once after each loss.
    mutating func isNew(_ run: RunID) -> Bool {
        defer { byRun[run]?.isNew = false }
        return byRun[run]?.isNew == true
    }

    /// For how long the run's present owner may fail to advance it.
    func patience(for run: RunID, _ limits: NodeLimits) -> Nanoseconds {
        var milliseconds = limits.ownerFailureMilliseconds
        for _ in 0..<count(of: run) where milliseconds < limits.repeatedOwnerFailureMillisecondsMax {
            milliseconds = milliseconds.multipliedReportingOverflow(by: limits.repeatedOwnerFailureFactor).partialValue
            milliseconds = min(milliseconds, limits.repeatedOwnerFailureMillisecondsMax)
        }
        return .milliseconds(milliseconds)
    }
}
