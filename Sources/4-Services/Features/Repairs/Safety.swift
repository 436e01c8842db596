import RaftoralEngine
import RaftoralMessages

/// Running again is safe if these hold for the whole family of a run. The same ones judge a repair, a reset and a copy.
enum SafetyCondition: String {
    /// Each step that runs again has not acted, or keeps its key and its progress.
    case actsOnce
    /// No code has reacted to the failure.
    case unhandled
    /// No compensation has undone what the new run counts as done.
    case notUndone
    /// Nobody has called the work off, and no other run has taken its place.
    case wanted
    /// Messages and timers reach the new run as they reached the old one.
    case sameInput
    /// No other call holds the key of a call, or has changed its state. No consent replaces this.
    case hasKey
    /// No child starts again whose saga has called an object. No consent replaces this either.
    case keepsSagaCalls
}

extension RepairPlan {
    /// The warning of a function's reset that drops steps. A refusal repeats it, because the operator consents to it, too.
    static let droppedStepsNotice =
        "The dropped steps stay in effect. A saga compensates them only if the new run takes them again, "
        + "and not if it is cancelled, times out or fails before that."

    /// Notes what speaks against a condition.
    /// - Parameter hasConsent: the operator has asked for exactly this, so it is only a warning.
    mutating func doubt(_ condition: SafetyCondition, _ evidence: String, hasConsent: Bool = false) {
        if hasConsent { add(warnings: [evidence]) } else { add(risks: [evidence], against: [condition.rawValue]) }
    }

    /// A single attempt that has begun runs again only with consent, whether it has completed, failed or paused.
    /// - Parameter step: runs again in a repair, a reset or a copy.
    mutating func checkSingleAttempt(_ step: RunStep, hasConsent: Bool = false) {
        guard step.isBegunSingleAttempt else { return }
        let limit = step.kind == .localActivity ? "may allow only" : "allows"
        let text = "The \(step.title) \(limit) a single attempt, which may have taken effect, and would run again."
        doubt(.actsOnce, text, hasConsent: hasConsent)
    }

    /// Notes why a repair that needs no consent is not advised.
    mutating func caution(_ reason: String) { if cautions.isEmpty { cautions = [reason] } }

    /// The conditions that also bind the repair of a single child. The others are only about what runs again.
    var leavesChildrenFree: Bool {
        let binding: [SafetyCondition] = [.unhandled, .notUndone, .wanted]
        return obstacle.isEmpty && compensationNotice == nil
            && !binding.contains { brokenConditions.contains($0.rawValue) }
    }

    /// Nil unless a saga has compensated, in the run or in a child.
    var compensationSummary: String? {
        var seen: Set<String> = []
        let names: [String] = items(.compensated).map { "the \($0.kind) \($0.name)" }
        let distinct = names.filter { seen.insert($0).inserted }
        guard !distinct.isEmpty else { return nil }
        let listed = distinct.prefix(3).joined(separator: " and ")
        return "A saga has compensated with \(listed)\(distinct.count > 3 ? ", and others" : "")."
    }

    /// The same, with what that means for a repair.
    var compensationNotice: String? {
        compensationSummary.map {
            "\($0) The new run would count undone steps as done, or repeat them with keys that may be blocked."
        }
    }

    /// The advice on a parent must not seem to speak of its own saga.
    mutating func attributeCompensations(to child: Execution) {
        guard let index = changes.firstIndex(where: { $0.effect == RepairEffect.compensated.rawValue }) else { return }
        let mark = " in the child "
        for (place, item) in changes[index].items.enumerated() where !item.name.includes(mark) {
            changes[index].items[place].name += mark + RunTitle(child).name
        }
    }

    /// What the runs of a `CopyPlanner` may have left in effect. A step that has declared its failure final has not acted.
    var leftInEffect: [String] {
        let acted = items(.forgotten).filter { $0.outcome != RunStep.Outcome.failed.rawValue }
        var names = acted.prefix(10).map {
            ($0.name.isEmpty ? "others" : $0.name) + ($0.count > 1 ? " (\($0.count) times)" : "")
        }
        names += givenUpSteps.filter { name in !acted.contains { $0.name == name } }
        return names.isEmpty && !obstacle.isEmpty ? ["steps that no saga has finished undoing"] : names
    }

    /// No consent removes this obstacle.
    mutating func refuse(_ reason: String) {
        obstacle = reason
        needsRepeats = false
    }

    /// That a saga has compensated is no risk of a repair, but certain.
    /// - Parameter copy: the verdict on a new start. Nil: the run has not ended.
    mutating func refuseCompensated(copy: RepairPlan?) {
        var way = copy.map { "A new start is not safe either. \($0.doubts)" } ?? "Deploy the former code instead."
        if items(.compensated).contains(where: { $0.outcome == RunStep.Outcome.unfinished.rawValue }) {
            way =
                "Let the saga finish, by a repair without --step. If its code has changed, deploy the former code instead, and for an ended run preview a reset with --to last-task."
        } else if copy?.isSafe == true {
            way = "A new start is safe: 'raftoral workflow start --like ID --id-reuse allow-duplicate-failed-only'."
        }
        refuse("\(compensationNotice ?? "") \(way)")
    }

    var isSafe: Bool { doubts.isEmpty }

    /// All that speaks against the plan.
    var doubts: String {
        guard obstacle.isEmpty || needsRepeats else { return obstacle }
        return risks.prefix(3).joined(separator: " ") + (risks.count > 3 ? " There are further risks." : "")
    }

    mutating func decide(allowsRepeats: Bool) {
        guard obstacle.isEmpty, !risks.isEmpty else { return }
        if allowsRepeats {
            warnings = risks + warnings
        } else {
            let notice = warnings.contains(Self.droppedStepsNotice) ? " \(Self.droppedStepsNotice)" : ""
            obstacle = "\(doubts)\(notice) If that is harmless, allow repeats."
        }
    }
}

extension Advice {
    enum Action: String { case repair, copy, dismiss, settle }

    static let earlierSteps = "the steps before its continue-as-new"
    static let otherwise =
        "That is not advised for this run: 'raftoral workflow describe' says what is. To include it, ignore the advice (--ignore-advice)."

    /// Why a job skips the dismissal of a run that has other advice.
    var againstDismissal: String {
        "\(text)\(text.hasSuffix(".") ? "" : ".") To dismiss it, use 'raftoral workflow dismiss', or ignore the advice (--ignore-advice)."
    }

    init(_ action: Action?, _ text: String) { self.init(action: action?.rawValue ?? "", text: text) }

    /// - Parameter plan: of a repair.
    /// - Parameter copy: the verdict on a new start, if a saga has compensated.
    /// - Parameter left: what may still be in effect, which a dismissal must not hide.
    init(on plan: RepairPlan, of run: Execution, copy: RepairPlan?, left: [String]) {
        // The plan has only those that a repair would drop, but it names the children in which they ran.
        let hasAll = plan.items(.compensated).count >= copy?.items(.compensated).count ?? 0
        let undo = plan.compensationSummary.map { hasAll ? $0 : copy?.compensationSummary ?? $0 }
        let doubt = undo ?? plan.doubts
        let parent = run.state.parent.map { "First see what has become of its parent '\($0.execution.workflowID)'. " }
        let settle = "\(parent ?? "")Once you have settled it by hand, dismiss it"
        let lacksKey = run.call.isOne && plan.brokenConditions.contains(SafetyCondition.hasKey.rawValue)
        if !plan.isAccidental, !run.isRunning, plan.obstacle.isEmpty || plan.needsRepeats || undo != nil || lacksKey {
            let text = "It has failed on purpose, so it needs no retry.\(undo.map { " \($0)" } ?? "")"
            if left.isEmpty {
                self.init(
                    .dismiss, "\(text) Nothing is left in effect. To keep repairs away from it, you can dismiss it")
            } else {
                let names = left.joined(separator: ", ")
                let settle = "Undo by hand what must not stay, and then dismiss the run"
                self.init(.settle, "\(text) These may still be in effect: \(names). \(settle)")
            }
        } else if doubt.isEmpty || copy?.isSafe == true, let caution = plan.cautions.first {
            let way = undo.map { "\($0) Start it again" } ?? "Repair the run"
            self.init(.settle, "\(caution) \(way) only if that may run again. \(settle)")
        } else if doubt.isEmpty {
            self.init(.repair, "Fix the cause, then retry from the failed step")
        } else if copy?.isSafe == true {
            self.init(.copy, "\(doubt) All is undone. Fix the cause, then begin anew")
        } else if lacksKey {
            self.init(nil, doubt)
        } else if run.isRunning {
            self.init(nil, "A retry is not safe. \(doubt)")
        } else {
            let anew = copy.map { "A new start is not safe either. \($0.doubts) " } ?? ""
            self.init(.settle, "A retry is not safe. \(doubt) \(anew)\(settle)")
        }
    }
}
