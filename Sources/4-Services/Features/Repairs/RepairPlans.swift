import RaftoralEngine
import RaftoralMessages

/// What a repair or a reset does to a step, a timer or a message. Previews show the effects in this order.
enum RepairEffect: String, CaseIterable {
    case retried, compensated, undone, forgotten, revived, due, lost, staysFailed, keptAfterFailure
    case joined, startsAgain, keepsDeadline, arrivesAgain, answeredAgain

    var title: String {
        switch self {
        case .retried: "Runs again"
        case .compensated: "Has compensated for an earlier step"
        case .undone: "Is undone"
        case .forgotten: "Is not undone, and may run again"
        case .revived: "Continues"
        case .due: "Is due, and fires at once"
        case .lost: "Is lost"
        case .staysFailed: "Stays failed or cancelled"
        case .keptAfterFailure: "Began after the failure, and is kept"
        case .joined: "Keeps its outcome, if the code makes the same call"
        case .startsAgain: "Starts again"
        case .keepsDeadline: "Keeps its deadline"
        case .arrivesAgain: "Arrives again"
        case .answeredAgain: "Is answered again"
        }
    }

    /// Such a change does not outdate a preview: a stuck workflow still receives signals.
    fileprivate var mayGrow: Bool { self == .arrivesAgain || self == .keepsDeadline }
}

// What a plan tells the operator.
extension RepairPlan {
    /// Names that the plan of a repair lists for each kind of change.
    private static let listedStepCountMax = 100
    /// Warnings in the plan of a repair, and its risks.
    private static let warningCountMax = 10

    /// Adds the plan of a child, or of another run of a batch.
    mutating func include(_ other: RepairPlan) {
        for change in other.changes {
            guard let effect = RepairEffect(rawValue: change.effect) else { continue }
            for item in change.items { add(effect, item) }
        }
        add(warnings: other.warnings)
        add(givenUp: other.givenUpSteps)
        keptStepCount += other.keptStepCount
        if let reason = other.cautions.first { caution(reason) }
        isAccidental = isAccidental || other.isAccidental
    }

    mutating func add(warnings new: [String]) { Self.add(new, to: &warnings) }

    mutating func add(givenUp new: [String]) { Self.add(new, to: &givenUpSteps) }

    mutating func add(risks new: [String], against conditions: [String]) {
        Self.add(new, to: &risks)
        // Many risks of one kind must not hide the only one of another.
        if let first = new.first, !risks.contains(first), !conditions.allSatisfy(brokenConditions.contains) {
            risks.append(first)
        }
        Self.add(conditions, to: &brokenConditions)
        needsRepeats = obstacle.isEmpty && !risks.isEmpty
    }

    private static func add(_ new: [String], to texts: inout [String]) {
        for text in new where texts.count < warningCountMax && !texts.contains(text) { texts.append(text) }
    }

    mutating func add(_ effect: RepairEffect, _ step: RunStep) {
        add(effect, RepeatedStep(kind: step.kind.rawValue, name: step.name, outcome: step.outcome.rawValue, count: 1))
    }

    mutating func add(_ effect: RepairEffect, _ whole: RepeatedStep) {
        var item = whole
        item.name = whole.name.shortened(to: 100)
        let index = index(of: effect)
        // The last item counts all that the list has no room for.
        if changes[index].items.count >= Self.listedStepCountMax, !changes[index].items.contains(where: item.isAlike) {
            item = RepeatedStep(kind: "others", count: item.count)
        }
        if let known = changes[index].items.firstIndex(where: item.isAlike) {
            changes[index].items[known].count += item.count
        } else {
            changes[index].items.append(item)
        }
    }

    private mutating func index(of effect: RepairEffect) -> Int {
        if let index = changes.firstIndex(where: { $0.effect == effect.rawValue }) { return index }
        let earlier = RepairEffect.allCases.prefix { $0 != effect }.map(\.rawValue)
        let index = changes.count { earlier.contains($0.effect) }
        changes.insert(RepairChange(effect: effect.rawValue, title: effect.title), at: index)
        return index
    }

    func items(_ effect: RepairEffect) -> [RepeatedStep] { changes.first { $0.effect == effect.rawValue }?.items ?? [] }

    /// Completes the plan once it has all changes.
    mutating func close() {
        _ = index(of: .retried)
        repeatedSteps = items(.retried) + items(.forgotten)
    }

    /// Whether this plan does nothing that the preview did not name.
    func isCovered(by preview: RepairPlan) -> Bool {
        eventID == preview.eventID && risks.allSatisfy(preview.risks.contains)
            && RepairEffect.allCases.allSatisfy { effect in
                let shown = preview.items(effect)
                return effect.mayGrow
                    || items(effect).allSatisfy { item in shown.contains { item.isAlike($0) && item.count <= $0.count }
                    }
            }
    }
}

extension RepeatedStep {
    fileprivate func isAlike(_ other: RepeatedStep) -> Bool {
        (kind, name, outcome) == (other.kind, other.name, other.outcome)
    }
}
