import RaftoralEngine
import RaftoralMessages

// What a plan tells the operator.
extension RepairPlan {
    /// Names of steps that the plan of a repair lists.
    private static let listedStepCountMax = 100
    /// Warnings in the plan of a repair.
    private static let warningCountMax = 10

    mutating func describe(_ point: RepairPoint, _ steps: RunSteps) {
        (summary, eventID, faultEventID) = (point.summary, point.eventID, point.faultID)
        for step in steps.all {
            let isRetried = point.retried.contains(step.eventID) && step.child == nil
            if point.drops(step) || isRetried || step.kind == .activity && step.endID == .max {
                add(
                    RepeatedStep(
                        kind: step.kind.rawValue, name: step.name.shortened(to: 100), outcome: step.outcome.rawValue,
                        count: 1))
            } else if step.outcome == .completed {
                keptStepCount += 1
            }
        }
        let dropped = steps.begun(from: eventID)
        if steps.all.contains(where: { $0.kind == .activity && $0.endID == .max })
            || point.failedStep?.failure?.cause.hasSuffix(Wait.timeout) == true
        {
            add(warnings: [
                "A step that timed out or was unfinished may have taken effect already. It runs again, whatever its retry policy."
            ])
        }
        if let step = dropped.first(where: { $0.child != nil && $0.endID == .max }) {
            add(warnings: [
                "The \(step.title) may still be running, and the new run does not take it over. Terminate it first."
            ])
        }
        add(warnings: point.warnings)
    }

    /// Adds the plan of a child, or of another run of a batch.
    mutating func include(_ other: RepairPlan) {
        for step in other.repeatedSteps { add(step) }
        add(warnings: other.warnings)
        keptStepCount += other.keptStepCount
        needsRepeats = needsRepeats || other.needsRepeats
    }

    mutating func add(warnings new: [String]) {
        for warning in new where warnings.count < Self.warningCountMax && !warnings.contains(warning) {
            warnings.append(warning)
        }
    }

    private mutating func add(_ step: RepeatedStep) {
        if let index = repeatedSteps.firstIndex(where: {
            ($0.kind, $0.name, $0.outcome) == (step.kind, step.name, step.outcome)
        }) {
            repeatedSteps[index].count += step.count
        } else if repeatedSteps.count < Self.listedStepCountMax {
            repeatedSteps.append(step)
        } else {
            add(warnings: ["More steps will run again than this list shows."])
        }
    }
}
