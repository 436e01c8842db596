import RaftoralEngine

// A Swift run records a step only when it ends. Its position in the code tells in which order the steps began.
extension RepairPoint {
    /// - Parameter stall: why the run has stalled; empty if it has not.
    static func find(inSwift history: EventLog, _ steps: RunSteps, stall: String) throws(RepairObstacle) -> Self {
        var point: Self
        let begunCount: UInt32
        if Wait.cause(ofStall: stall) == Wait.nonDeterminism {
            guard let position = stall.text(after: "position ", upTo: ": ").flatMap({ UInt32($0) }),
                let id = steps.checkpoints.first(where: { $0.position >= position })?.eventID
            else { throw RepairObstacle.unknownEvent }
            point = Self(
                eventID: id, faultID: id,
                summary: "Continue from position \(position), which no longer matches the code.")
            begunCount = position
        } else {
            point = try find(in: history, steps, replayError: nil)
            point.includeAdjacentFailures(steps)
            let cut = point.eventID
            begunCount = steps.checkpoints.filter { $0.eventID <= cut }.map(\.position).max() ?? 0
        }
        let later = steps.checkpoints.filter { $0.eventID >= point.eventID }
        point.kept = Set(later.filter { $0.hasResult && $0.position < begunCount }.map(\.eventID))
        point.warnings.append("Steps that run again, including any that were interrupted, get new idempotency keys.")
        return point
    }

    /// Parallel steps that failed just before in the same way would fail the workflow again.
    private mutating func includeAdjacentFailures(_ steps: RunSteps) {
        guard let failed = failedStep, failed.kind == .step else { return }
        while let other = steps[eventID - 1], other.name == failed.name,
            other.failure?.pattern == failed.failure?.pattern
        {
            eventID = other.eventID
            retried.insert(other.eventID)
        }
    }
}
