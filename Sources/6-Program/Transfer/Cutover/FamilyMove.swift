import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtoJSON
import RaftoralTemporalMessages

/// One pass over a run and the descendants that it waits for.
///
/// A pass reads each member, parents first, and stores what it finds. Then it terminates those that were running. So the next pass is
/// the read after the fence, and a command that was killed needs no other recovery. The head stays at the stage SAVED until a pass
/// finds no running member, so that the journal leads to a child that its parent's fence has terminated before anybody saw it.
final class FamilyMove {
    static let presentProblem =
        "the cluster has a copy of this run, which is still running on the source: delete the copy"
    private static let width = 8

    enum Outcome {
        /// The family has moved, or moves with another head.
        case settled
        case needsAnotherPass
        case waits(String)
    }

    /// A member that is running or fenced.
    private final class Member {
        let name: ForeignName
        let parent: Member?
        let children: [Temporal.PendingChildExecutionInfo]
        var isFenced: Bool
        /// What the fence of this member waits for, in it or in a descendant.
        var work: String?

        init(
            _ name: ForeignName, parent: Member? = nil, children: [Temporal.PendingChildExecutionInfo] = [],
            isFenced: Bool
        ) {
            (self.name, self.parent, self.children, self.isFenced) = (name, parent, children, isFenced)
        }
    }

    private let sides: Sides
    private let head: SourceRun
    private var isStale = false
    /// Why the head has to stay held.
    private var doubt: String?

    init(_ sides: Sides, head: SourceRun) { (self.sides, self.head) = (sides, head) }

    /// - Parameter fences: false if the pass only reads and stores.
    func run(fences: Bool = true) async throws -> Outcome {
        let clock = sides.context.environment.clock
        let began = clock.continuousNow
        try sides.include(head)
        var above: Member?
        if let parent = try await findParent() {
            let state = try sides.catalog.state(of: parent.name)
            try sides.catalog.set(head.name, parent: parent.name)
            if state?.isOpen == true { return .settled }
            if state?.isFenced == true {
                above = Member(parent.name, isFenced: true)
            } else if parent.description?.info.isRunning == true, try sides.catalog.state(of: head.name) != .saved {
                // The parent has reappeared, and its children stay with it.
                try sides.catalog.set(head.name, .left)
                return .settled
            } else if let ended = parent.description, awaitsPolicy(of: ended) {
                return .waits("the parent close policy of \(head.name.text)")
            }
        }
        if above == nil, let work = sides.work(of: head) { return .waits(work) }
        guard let first = try await take(head, below: above, mayWait: true) else { return .settled }
        if !fences, first.isFenced, !first.children.isEmpty {
            // The source may delete the head before its last member is fenced. The final pass reports a refusal.
            _ = try await sides.target.importRuns([
                head.transferred(from: sides.source, .saved, parentIsFenced: above != nil)
            ])
        }
        let levels = try await descend(from: first)
        if isStale { return .needsAnotherPass }
        guard levels.joined().allSatisfy(\.isFenced) else {
            guard fences else { return .needsAnotherPass }
            // While this command was suspended, another one may have undone the import and deleted the saved runs.
            if clock.continuousNow - began > .seconds(2) { try await sides.target.update() }
            return try await fence(levels)
        }
        try await store(head, parentIsFenced: above != nil, doubt: doubt)
        return .settled
    }

    private func findParent() async throws -> (
        name: ForeignName, description: Temporal.DescribeWorkflowExecutionResponse?
    )? {
        guard let named = head.parent, !named.runID.isEmpty else { return nil }
        if let state = try sides.catalog.state(of: named), state.isOpen || state.isFenced { return (named, nil) }
        // A run that a reset has made takes over the children of its base.
        if let newest = try await sides.describe(named.newest),
            newest.pendingChildren.contains(where: { head.continues($0, of: newest.info.name) })
        {
            try sides.catalog.note(newest.info)
            return (newest.info.name, newest)
        }
        return (named, try await sides.describe(named))
    }

    /// The source applies a parent close policy some time after the end of the parent. Nobody would apply it after the fence.
    private func awaitsPolicy(of parent: Temporal.DescribeWorkflowExecutionResponse) -> Bool {
        let policy = parent.pendingChildren.first { head.continues($0, of: parent.info.name) }?.parentClosePolicy
        let age = sides.context.environment.clock.wallMilliseconds * 1_000 - parent.info.closedMicroseconds
        return head.isRunning && age.magnitude < Sides.quietMicroseconds
            && (parent.workflowExtendedInfo?.resetRunID ?? "").isEmpty
            && (policy == .terminate || policy == .requestCancel && !head.isCancelRequested)
    }

    /// Returns the members by their depth.
    private func descend(from first: Member) async throws -> [[Member]] {
        var (levels, seen) = ([[first]], Set([first.name.runID]))
        while let parents = levels.last, !parents.isEmpty {
            let children = parents.flatMap { parent in parent.children.map { (parent: parent, info: $0) } }
            let members = try await sides.context.map(children, width: Self.width) { [self] child -> Member? in
                guard first.work == nil, let run = try await read(child.info, of: child.parent.name),
                    seen.insert(run.name.runID).inserted
                else { return nil }
                try sides.include(run)
                try sides.catalog.set(run.name, parent: child.parent.name)
                // A child that its parent's fence terminates or cancels gains nothing by waiting.
                let mayWait = !child.parent.isFenced || child.info.parentClosePolicy == .abandon
                return try await take(run, below: child.parent, mayWait: mayWait)
            }
            levels.append(members.compactMap { $0 })
        }
        return levels
    }

    /// A parent knows only the first run of its child, which may have continued since.
    private func read(_ child: Temporal.PendingChildExecutionInfo, of parent: ForeignName) async throws -> SourceRun? {
        let first = ForeignName(workflowID: child.workflowID, runID: child.runID)
        for name in [first.newest, try sides.catalog.held(workflowID: child.workflowID)?.name ?? first] {
            if let run = try await SourceRun.read(name, from: sides.source), run.continues(child, of: parent) {
                return run
            }
        }
        return nil
    }

    /// Stores the read of a member. Returns nil if it has ended on its own: its children and its successor are then heads.
    private func take(_ run: SourceRun, below parent: Member?, mayWait: Bool) async throws -> Member? {
        let (state, parentIsFenced) = (try sides.catalog.state(of: run.name), parent?.isFenced == true)
        if parentIsFenced, run.hasObeyedPolicy {
            doubt =
                "terminating the parent requested the cancellation of \(run.name.text), and a worker on the source has acted on it"
        }
        if state == .copied || state == .left && !run.isRunning { return nil }
        if let parent, !parentIsFenced, run.isTerminatedByParent || run.isCancelRequested,
            try await sides.describe(parent.name)?.info.isRunning != true
        {
            // The parent has ended since it was read, perhaps by the last call of a killed command.
            isStale = true
            return nil
        }
        let ended = EndedRuns(sides: sides)
        if state?.isHeld != true, try await !ended.makeWay(for: run) {
            try sides.leaveReappeared(run.name)
            guard parent != nil, run.isRunning else { return nil }
            throw Sides.Stop()
        }
        let isFenced = run.fenceID == sides.target.record.id || parentIsFenced && run.isTerminatedByParent
        guard run.isRunning || isFenced else {
            if state != .failed { try await ended.copy([run]) }
            if parent != nil, !run.hasSuccessor, try sides.catalog.state(of: run.name) == .expired {
                throw sides.stop(.refused, run.name, AwaitedChildren.problem)
            }
            return nil
        }
        let member = Member(run.name, parent: parent, children: run.description.pendingChildren, isFenced: isFenced)
        if mayWait, let work = sides.work(of: run) {
            for waiting in sequence(first: member, next: { $0.parent }).prefix(while: { !$0.isFenced }) {
                waiting.work = work
            }
        }
        if run.isRunning || run.name != head.name { try await store(run, parentIsFenced: parentIsFenced) }
        return member
    }

    private func store(_ run: SourceRun, parentIsFenced: Bool, doubt: String? = nil) async throws {
        let state = try sides.catalog.state(of: run.name)
        var problem: (kind: ImportReport.Kind, text: String)? = doubt.map { (.uncertain, $0) }
        if !run.isRunning {
            if state?.isFenced == true { return }
            if run.unansweredSignalCount > 0 {
                problem = (
                    .uncertain,
                    "its signal to another workflow was in flight when the import terminated it. A release sends the signal again"
                )
            } else if let lost = try await sides.lostMessage(of: run) {
                problem = (.uncertain, lost)
            } else if problem == nil, !sides.options.allowsTimeouts, let time = run.unseenTimeoutMicroseconds,
                time / 1_000 >= sides.target.record.beganMilliseconds
            {
                problem = (
                    .timeout,
                    "an activity or a child timed out during the pause. The workflow gets that failure if you release it"
                )
            }
            let awaited = sides.awaitedAttempts(of: run).first
            if let activity = awaited ?? run.startedActivities.first {
                let text =
                    "activity '\(activity.activityID)' of \(run.name.text) was running when the import terminated the workflow: complete it, or it times out"
                if sides.isForced || awaited == nil {
                    sides.report.warn(text)
                } else {
                    sides.add(.uncertain, run.name, text)
                }
                if awaited != nil { sides.hasSeenWorker = true }
            }
        }
        // A doubtful run never has the stage FENCED, from which a repeated command would release it.
        let isFinal = !run.isRunning && problem == nil
        // A cancel request that a worker has obeyed cannot be dropped. The doubt of the head keeps such a family held.
        let hasObeyed = parentIsFenced && run.hasObeyedPolicy
        let dropsPolicy = parentIsFenced && !(hasObeyed && sides.isForced)
        let sent = run.transferred(from: sides.source, isFinal ? .fenced : .saved, parentIsFenced: dropsPolicy)
        let result = try await sides.target.importRuns([sent]).first ?? ImportResult()
        if result.outcome == .held {
            try sides.catalog.set(run.name, isFinal ? .fenced : .saved)
        } else {
            var text = result.outcome == .present ? Self.presentProblem : result.text
            if hasObeyed, !sides.isForced { text += ". With --force only its family stays held" }
            if !run.isRunning { text += ". " + keep(run) }
            guard sides.isForced, !run.isRunning, state == .saved else { throw sides.stop(.refused, run.name, text) }
            problem = (.refused, text)
        }
        if let problem { try await sides.keepHeld(run.name, problem.kind, problem.text) }
    }

    /// Writes a read that the cluster refuses to a file, because the source's retention will delete the run. Says where it is.
    private func keep(_ run: SourceRun) -> String {
        let environment = sides.context.environment
        let path =
            "refused-\(run.name.runID.filter(\.isHexDigit).prefix(32))-\(environment.clock.wallMilliseconds).jsonl"
        do {
            let line = RunLine(
                workflowID: run.name.workflowID, runID: run.name.runID, history: run.history,
                description: run.descriptionBytes)
            let (json, file) = (try line.json(), try environment.disk.open(path, .createNew))
            defer { file.close() }
            try json.withUnsafeBytes { try file.write($0, at: 0) }
            try file.synchronizeData()
            try environment.disk.synchronizeDirectory(".")
            return "The run's final history is in the file \(path)"
        } catch {
            return "Only the source has the run's final history: \(error)"
        }
    }

    /// Parents come first, because a running parent would record the termination of its child.
    private func fence(_ levels: [[Member]]) async throws -> Outcome {
        var outcome = levels.joined().compactMap(\.work).first.map(Outcome.waits) ?? .needsAnotherPass
        for level in levels {
            let ready = level.filter { !$0.isFenced && $0.work == nil && $0.parent?.isFenced != false }
            if !ready.isEmpty { outcome = .needsAnotherPass }
            try await sides.context.each(ready, width: Self.width) { [sides] member in
                // The children of a run that has already ended wait for the next pass, which learns how it has ended.
                member.isFenced = try await sides.source.terminate(
                    workflowID: member.name.workflowID, runID: member.name.runID,
                    reason: ImportFence.reason(sides.target.record.id))
            }
        }
        return outcome
    }
}
